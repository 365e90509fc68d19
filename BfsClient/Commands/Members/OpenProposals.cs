using System.Text;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Platform;

namespace BfsClient.Commands.Members;

/// <param name="Changes">Those that are not in force yet.</param>
internal sealed record OpenProposal(IReadOnlyList<MemberChange> Changes, string Summary, string Signatures);

/// <summary>
/// The proposals that this machine has made or signed. They travel as text, so the replicas do not know them. The files
/// are only a reminder, and no failure to use them stops a command.
/// </summary>
internal static class OpenProposals
{
    private const int MaxFileBytes = 16 * 1024;

    /// <summary>Those that can still take effect, by this machine's clock.</summary>
    public static IReadOnlyList<OpenProposal> In(ClusterDirectory directory, ClusterConfig members) =>
        [.. Files(directory).Select(path => Read(path, members)).OfType<OpenProposal>()];

    /// <summary>Whether a key was made for a movable proposal that a later change has outdated.</summary>
    public static bool IsOfOutdated(ClusterDirectory directory, ClusterConfig members, byte[] key) =>
        Files(directory).Any(path => RemainderIn(path, members) is [{ IsMovable: true } first, ..]
            && (first.PublicKey.Span.SequenceEqual(key) || first.Administrators.IndexOf(key) >= 0)
            && !members.Authority.Bases.Allow(first));

    /// <summary>Also removes those that are no longer open.</summary>
    public static void Keep(ClusterDirectory directory, ClusterConfig members, IReadOnlyList<MemberChange> proposal)
    {
        try
        {
            Array.ForEach(Array.FindAll(Files(directory), path => Read(path, members) is null), File.Delete);
            Directory.CreateDirectory(directory.Proposals);
            File.WriteAllText(Path.Combine(directory.Proposals, $"{proposal[^1].Id}"), Proposal.Encode(proposal));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // This user may not write there.
        }
    }

    private static string[] Files(ClusterDirectory directory)
    {
        try
        {
            return Directory.Exists(directory.Proposals) ? [.. Directory.GetFiles(directory.Proposals).Order()] : [];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }

    /// <returns>Its changes that are not in force; none if it cannot be read.</returns>
    private static MemberChange[] RemainderIn(string path, ClusterConfig members)
    {
        try
        {
            string text = Encoding.UTF8.GetString(SmallFile.TryRead(path, MaxFileBytes) ?? []);
            return Proposal.Remainder(Proposal.Parse(text), members);
        }
        catch (CommandException)
        {
            return [];
        }
    }

    private static OpenProposal? Read(string path, ClusterConfig members)
    {
        if (RemainderIn(path, members) is not [var first, ..] rest)
        {
            return null;
        }
        MemberChange next = Proposal.Placed(first, members);
        long nowNanos = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() * 1_000_000;
        return next.RefusalIn(members, nowNanos) is null or { Reason: RefusalReason.TooFewSignatures }
            ? new OpenProposal(rest, ChangeText.Summary(members, next), ChangeText.Signatures(members, next)) : null;
    }
}

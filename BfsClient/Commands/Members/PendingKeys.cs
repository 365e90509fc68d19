using System.Globalization;
using System.Text.RegularExpressions;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Storage;

namespace BfsClient.Commands.Members;

/// <summary>
/// Private keys whose change may still happen. A new key is NAME.made-N-X until change N puts it in force, and the key
/// that it displaces is NAME.retired-N-X. Either is deleted only when a quorum has change N on disk and it is not
/// in force, so a timeout, Ctrl-C, a lost race or a crash at any point loses no key.
/// </summary>
internal static partial class PendingKeys
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);

    /// <summary>Makes a key for a change.</summary>
    /// <param name="number">Null for a movable change.</param>
    public static (string Path, byte[] PublicKey) Create(string keyFile, long? number)
    {
        string path = NameFor(keyFile, "made", number);
        return (path, KeyFiles.Create(path));
    }

    /// <summary>
    /// Gives pending keys that are in force their names, and deletes those that never will be. Never fails: what cannot
    /// be settled now stays for a later command.
    /// </summary>
    /// <returns>The key files that are new.</returns>
    public static IReadOnlyList<string> Settle(ClusterDirectory directory, ClusterConfig members)
    {
        List<string> installed = Settle(directory, members, new Lazy<bool>(() => IsDurable(directory, members)));
        installed.ForEach(path => Output.Warn($"an earlier change has taken effect: its key is now {path}"));
        return installed;
    }

    /// <summary>The same after a quorum has confirmed the last change of <paramref name="members"/>.</summary>
    public static void SettleConfirmed(ClusterDirectory directory, ClusterConfig members) =>
        Settle(directory, members, new Lazy<bool>(() => true));

    private static List<string> Settle(ClusterDirectory directory, ClusterConfig members, Lazy<bool> isDurable)
    {
        List<string> installed = [];
        Visit(directory, (path, keyFile, _) =>
        {
            if (IsInForce(directory, members, keyFile, KeyFiles.ReadPublic(path)) && Install(path, keyFile))
            {
                installed.Add(keyFile);
            }
        });
        Visit(directory, (path, keyFile, name) =>
        {
            byte[] key = KeyFiles.ReadPublic(path);
            bool isDecided = long.TryParse(name.Groups["number"].Value, CultureInfo.InvariantCulture, out long number)
                ? number <= members.LastNumber
                : name.Groups["made"].Success && OpenProposals.IsOfOutdated(directory, members, key);
            if (isDecided && !IsInForce(directory, members, keyFile, key)
                && (name.Groups["made"].Success || WasMember(members, key)) && isDurable.Value)
            {
                File.Delete(path);
            }
        });
        return installed;

        bool Install(string path, string keyFile)
        {
            if (!File.Exists(keyFile))
            {
                File.Move(path, keyFile);
            }
            else if (TryReadPublic(keyFile) is { } present && IsInForce(directory, members, keyFile, present))
            {
                return false;
            }
            else
            {
                File.Replace(path, keyFile, NameFor(keyFile, "retired", members.LastNumber));
            }
            DurableFile.SyncDirectory(directory.Keys);
            return true;
        }
    }

    /// <param name="visit">Gets a pending key's path, the path that it would take, and its parsed name.</param>
    private static void Visit(ClusterDirectory directory, Action<string, string, Match> visit) =>
        BestEffort(() => Array.ForEach(Directory.GetFiles(directory.Keys), path =>
        {
            if (Name().Match(Path.GetFileName(path)) is { Success: true } name)
            {
                BestEffort(() => visit(path, Path.Combine(directory.Keys, name.Groups["file"].Value), name));
            }
        }));

    private static void BestEffort(Action action)
    {
        try
        {
            action();
        }
        catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException)
        {
            // Another command was faster, or this user may not touch the keys.
        }
    }

    /// <returns>Null if the file is missing or cannot be used.</returns>
    public static byte[]? TryReadPublic(string path)
    {
        byte[]? key = null;
        BestEffort(() => key = KeyFiles.ReadPublic(path));
        return key;
    }

    public static bool Holds(string keyFile, ReadOnlyMemory<byte> publicKey) =>
        TryReadPublic(keyFile) is { } key && publicKey.Span.SequenceEqual(key);

    private static bool IsInForce(ClusterDirectory directory, ClusterConfig members, string keyFile, byte[] key) =>
        keyFile == directory.AdministratorKey ? members.Administrators.IndexOf(key) >= 0
        : members.Replicas.Any(r => keyFile == directory.ReplicaKey(r.Id) && r.PublicKey.Span.SequenceEqual(key))
            || members.Clients.Any(c => keyFile == directory.ClientKey(c.Id) && c.PublicKey.Span.SequenceEqual(key));

    /// <summary>Any other displaced key stays: an administrator may use one key for several clusters.</summary>
    private static bool WasMember(ClusterConfig members, byte[] key) =>
        members.Founding.Replicas.Any(r => r.PublicKey.Span.SequenceEqual(key))
        || members.Founding.Clients.Any(c => c.PublicKey.Span.SequenceEqual(key))
        || members.Changes.Any(c => (c.IsOfReplica || c.AdmitsClient) && c.PublicKey.Span.SequenceEqual(key));

    /// <summary>Without a quorum of witnesses, a power failure could still undo the last change.</summary>
    private static bool IsDurable(ClusterDirectory directory, ClusterConfig members)
    {
        var survey = new MemberSurvey(directory, members, AnswerTimeout);
        survey.AskAsync().GetAwaiter().GetResult();
        return members.Changes is [.., var last] && survey.Members.Changes.Any(c => c.Digest == last.Digest)
            && survey.CountVouchers(last) >= members.Quorum;
    }

    private static string NameFor(string keyFile, string state, long? number) => string.Create(
        CultureInfo.InvariantCulture, $"{keyFile}.{state}-{number:0-}{Guid.NewGuid().ToString("N")[..8]}");

    [GeneratedRegex(@"^(?<file>.+\.key)\.((?<made>made)|retired)-((?<number>[0-9]+)-)?[0-9a-f]{8}\z")]
    private static partial Regex Name();
}

using BfsClient.Commands.Members;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Encryption;

namespace BfsClient.Commands.Encrypting;

/// <summary>A grant of a keyring.</summary>
/// <param name="Client">Null if no client of the cluster has its key any more.</param>
internal sealed record Grantee(byte[] Fingerprint, ClientInfo? Client)
{
    public string FingerprintText => PublicKeyText.FingerprintOfDigest(Fingerprint);

    public string Name => Client is null ? "a former client"
        : $"client {Client.Id.Value} \"{UserText.Of(Client.Name)}\"";
}

/// <summary>Matches the grants of keyrings with the cluster's clients.</summary>
internal static class Grantees
{
    /// <summary>The present members of the cluster whose drive has a path.</summary>
    /// <param name="cluster">For mounts whose source does not name their cluster's directory.</param>
    public static ClusterConfig MembersAt(string path, ClusterDirectory cluster) =>
        new MemberChanges(MountFinder.Find(path, cluster).Directory).Members;

    /// <param name="members">Null if they are not known.</param>
    public static Grantee[] Of(Keyring keyring, ClusterConfig? members)
    {
        ILookup<string, ClientInfo> byKey =
            (members?.Clients ?? []).Where(client => client is { Exists: true, Owner: null })
            .ToLookup(client => Convert.ToHexString(Keyring.FingerprintOf(client.PublicKey.Span)));
        return [.. Enumerable.Range(0, keyring.Layout.Grants).Select(grant =>
            keyring.Layout.Fingerprint(grant).ToArray())
            .Select(fingerprint => new Grantee(fingerprint, byKey[Convert.ToHexString(fingerprint)].FirstOrDefault()))];
    }

    /// <summary>The grants of all clients that have or had a name, or that of a number or a fingerprint.</summary>
    /// <returns>None for a client that has no grant.</returns>
    /// <exception cref="CommandException">It names no client, or the grants of several present ones.</exception>
    public static Grantee[] Named(Grantee[] all, ClusterConfig members, string name, string path)
    {
        if (Array.Find(all, grantee => IsFingerprint(name, grantee.FingerprintText)) is { } byFingerprint)
        {
            return [byFingerprint];
        }
        ClientInfo[] named = [.. members.Clients.Where(client => !client.PublicKey.IsEmpty
            && (client.Name.Equals(name.Trim(), StringComparison.OrdinalIgnoreCase)
                || $"{client.Id.Value}" == name.Trim()))];
        Grantee[] found = Array.FindAll(all, grantee => Array.Exists(named,
            client => grantee.Fingerprint.SequenceEqual(Keyring.FingerprintOf(client.PublicKey.Span))));
        if (found.Count(grantee => grantee.Client is not null) > 1)
        {
            throw Refusal("more than one");
        }
        return named.Length > 0 ? found : throw Refusal("no");

        CommandException Refusal(string howMany) => UsageError.Of($"{howMany} client \"{UserText.Of(name)}\" has a "
            + $"grant for {path}; give a fingerprint of \"bfs encryption list\"");
    }

    /// <summary>Ignores case, spaces and dashes.</summary>
    public static bool IsFingerprint(string typed, string fingerprint) =>
        string.Concat(typed.Where(char.IsLetterOrDigit))
            .Equals(string.Concat(fingerprint.Where(char.IsLetterOrDigit)), StringComparison.OrdinalIgnoreCase);
}

using BfsClient.Commands.Operators;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Members;

/// <summary>
/// A change in plain words. Signers rely on it and need not trust the author, so it shows every field, and escapes the
/// author's text.
/// </summary>
internal static class ChangeText
{
    /// <param name="members">Before the change.</param>
    /// <param name="showsKey">False for a dry run, whose key is a stand-in.</param>
    public static void Print(ClusterConfig members, MemberChange change, bool showsKey = true)
    {
        Output.Say($"change {change.Number} of the cluster on "
            + $"{string.Join(", ", members.Replicas.Select(r => UserText.Of(r.Host)).Distinct())} (fingerprint "
            + $"{ClusterFingerprint.Text(members)}) would:\n  {Summary(members, change)}");
        foreach (string line in Details(members, change, showsKey))
        {
            Output.Say($"  {line}");
        }
    }

    /// <summary>One line that starts with a verb.</summary>
    /// <param name="members">Before the change.</param>
    public static string Summary(ClusterConfig members, MemberChange change) =>
        (change.Kind, IsReplica: change.Principal < Limits.FirstClientId) switch
        {
            (ChangeKind.Settings, _) => "set "
                + string.Join(", ", change.Settings.Select(s => UserText.Of($"{s.Name} to {TunableSettings.Text(s)}"))),
            (ChangeKind.Size, _) =>
                $"enlarge the drive from {ByteSize.Text(members.SizeBytes)} to {ByteSize.Text(change.SizeBytes)}",
            (ChangeKind.Command, _) when EvictCommand.Read(change.Command.Span) is { Client: var id } =>
                $"evict client {id.Value}{NameOf(members, id)}",
            (ChangeKind.Command, _) when SealCommand.Read(change.Command.Span) is { } seal =>
                seal.IsSealed ? "seal the drive" : "make the sealed drive writable again",
            (ChangeKind.Command, _) => DriveCommandText.Summary(change.Command.Span),
            (ChangeKind.Administrators, _) => $"make the administrators {Describe(change.Administrators)}"
                + (change.ByOperators ? ", by the operators' decision and without the present administrators" : ""),
            (ChangeKind.Address, _) => $"move {Replica(members, change)} to {Address(change)}, with its key and state",
            (ChangeKind.Withdrawal, _) when ClientPlaces.IsStandingId(change.Principal) =>
                $"withdraw invitation {change.Principal}",
            (ChangeKind.Invitation, _) when change.Uses > 0 => $"invite {change.Uses} machines as clients "
                + $"\"{UserText.Of(change.Name)}-ID\", which may act as {Rights(ClientPlaces.ClientOf(change))}",
            (ChangeKind.Withdrawal, var isReplica) =>
                $"withdraw the invitation for {(isReplica ? "replica" : "client")} {change.Principal}",
            (ChangeKind.Invitation, true) =>
                $"invite a machine at {Address(change)} to replace {Replica(members, change)}",
            (ChangeKind.Invitation, false) => $"invite a machine as {NewClient(change)}",
            (_, true) => $"replace {Replica(members, change)} by a new one at {Address(change)}",
            _ when change.Revokes => $"revoke client {change.Principal}{NameOfRevoked(members, change)}",
            _ => $"add {NewClient(change)}",
        };

    /// <summary>Who has signed, and who else may.</summary>
    public static string Signatures(ClusterConfig members, MemberChange change)
    {
        Signers signers = change.SignersIn(members);
        Administrator[] signed = [.. signers.WhoSigned(change)];
        IEnumerable<Administrator> others = signers.Keys.ExceptBy(signed.Select(a => a.Name), a => a.Name);
        return $"signed by {(signed.Length == 0 ? "nobody" : Names(signed, ", "))}: {signed.Length} of "
            + $"{signers.Needed} signatures"
            + (signed.Length >= signers.Needed ? "" : $"; still to sign: {AnyOf(members, others)}");
    }

    /// <summary>"anna or operator-1 (on b.example)".</summary>
    public static string AnyOf(ClusterConfig members, IEnumerable<Administrator> keys) => UserText.Of(string.Join(
        " or ", keys.Select(a => OperatorSeat.HostOf(members, a) is { } host ? $"{a.Name} (on {host})" : a.Name)));

    public static string Describe(Administrators set) =>
        $"{Names(set.Keys, ", ")} ({set.Threshold} must sign a change)";

    public static string Names(IEnumerable<Administrator> keys, string separator) =>
        string.Join(separator, keys.Select(a => UserText.Of(a.Name)));

    /// <summary>Whom a client may act as, where, and for how long.</summary>
    public static string Rights(ClientInfo client) =>
        (client.AllowedUids.Count == 0 ? "anybody" : "users " + string.Join(", ", client.AllowedUids)
            + (client.AllowedGids.Count == 0 ? "" : " in groups " + string.Join(", ", client.AllowedGids)))
        + (client.RootSquash ? ", but not root" : "")
        + (client.IsConfined ? $", only in /{UserText.Of(client.Subdirectory)}" : "")
        + (client.SilenceSeconds == 0 ? ""
            : $", until it is silent for {DriveCommandText.Age(client.SilenceSeconds * 1_000_000_000L)}");

    public static string Uses(MemberChange invitation) => invitation.Uses > 1 ? $"{invitation.Uses} times" : "once";

    private static string NameOf(ClusterConfig members, ClientId client) =>
        members.ClientIndex(client) is >= 0 and var index ? $" \"{UserText.Of(members.Clients[index].Name)}\"" : "";

    /// <summary>The registry forgets a client when its place is another's.</summary>
    private static string NameOfRevoked(ClusterConfig members, MemberChange revocation)
    {
        ClientInfo? client = ClientPlaces.Find(members.Clients, revocation.Principal);
        if (client is null || revocation.Generation != client.GenerationInRevocation)
        {
            return "";
        }
        return NameOf(members, client.Id);
    }

    private static IEnumerable<string> Details(ClusterConfig members, MemberChange change, bool showsKey)
    {
        if (change.Kind == ChangeKind.Administrators)
        {
            return OfAdministrators(members, change.Administrators, showsKey);
        }
        if (change.Kind == ChangeKind.Command && EvictCommand.Read(change.Command.Span) is not null)
        {
            return ["its mount loses its locks and its unsent changes, and gives EIO until it is mounted again"];
        }
        if (change.Kind == ChangeKind.Command && SealCommand.Read(change.Command.Span) is { } seal)
        {
            return [seal.IsSealed ? "every mount gets \"Read-only file system\", and loses its unsent changes"
                : "if a new cluster was founded on this drive, there are two drives then, which drift apart"];
        }
        if (change.Kind == ChangeKind.Command)
        {
            return DriveCommandText.Details(change.Command.Span);
        }
        if (change.Kind == ChangeKind.Settings && change.FirstProblem(members) is null)
        {
            return DataText.Effects(members, TunableSettings.Apply(members, change.Settings));
        }
        string?[] lines =
        [
            showsKey && !change.PublicKey.IsEmpty
                ? $"its key has the fingerprint {PublicKeyText.Fingerprint(change.PublicKey.Span)}" : null,
            change.IsOfReplica ? "the old key becomes invalid; the new replica counts as failed until it has fetched "
                + "the whole state" : null,
            change.Kind == ChangeKind.Address ? "the replica counts as failed until it runs there" : null,
            change.Kind == ChangeKind.Size ? "a drive never shrinks again" : null,
            change.Kind == ChangeKind.Invitation
                ? $"whoever has the invitation's text can use it {Uses(change)}, until {Expiry.Text(Expiry.Of(change))}"
                : null,
            change.Revokes && ClientPlaces.Find(members.Clients, change.Principal) is { } client
                && ClientPlaces.WithKeyOf(members.Clients, client).Select(one => one.Id.Value).ToArray()
                    is [_, _, ..] places ? $"clients {string.Join(", ", places)} have its key, and all go" : null,
            change.Revokes ? "its programs get \"Permission denied\" at once, it loses its locks and unsent changes, "
                + "and this cannot be undone" : null,
        ];
        return lines.OfType<string>();
    }

    private static IEnumerable<string> OfAdministrators(ClusterConfig members, Administrators next, bool showsKey)
    {
        Administrators now = members.Administrators;
        yield return $"until now: {Describe(now)}";
        foreach (Administrator one in next.Keys)
        {
            int index = now.IndexOf(one.PublicKey.Span);
            yield return $"{UserText.Of(one.Name)}: " + index switch
            {
                < 0 when showsKey => $"a NEW key with the fingerprint {PublicKeyText.Fingerprint(one.PublicKey.Span)}",
                < 0 => "a NEW key",
                _ when now.Keys[index].Name == one.Name => "the same key",
                _ => $"the key of {UserText.Of(now.Keys[index].Name)}",
            };
        }
        if (now.Keys.Where(a => next.IndexOf(a.PublicKey.Span) < 0).ToArray() is [_, ..] retired)
        {
            yield return $"retired for good: the present key of {Names(retired, ", ")}";
        }
        if (next.Keys.Count > 1 && next.Threshold == next.Keys.Count)
        {
            yield return "all must sign: if one key is lost, only the replicas' operators can name new administrators";
        }
        if (members.Invitations.Count > 0)
        {
            yield return "all open invitations are withdrawn";
        }
    }

    private static string Address(MemberChange change) => $"{UserText.Of(change.Host)}, port {change.Port}";

    private static string Replica(ClusterConfig members, MemberChange change) => $"replica {change.Principal} "
        + $"({UserText.Of(members.Replicas[change.Principal].Host)}, port {members.Replicas[change.Principal].Port})";

    private static string NewClient(MemberChange change) =>
        $"client {change.Principal} \"{UserText.Of(change.Name)}\", which may act as "
        + Rights(ClientPlaces.ClientOf(change));
}

namespace BfsCore.Model.Configuration;

/// <summary>What a <see cref="MemberChange"/> does. These numbers are stored: never change them.</summary>
internal enum ChangeKind : byte
{
    /// <summary>A new machine and key for a replica, a new client, or a revocation.</summary>
    Member = 0,

    /// <summary>A replica moves, with its key and its state.</summary>
    Address = 1,

    Settings = 2,

    /// <summary>A hand-over to other administrators, or the operators' override.</summary>
    Administrators = 3,

    /// <summary>Lets the holder of an ephemeral key take a place on given terms, until it expires.</summary>
    Invitation = 4,

    Withdrawal = 5,

    /// <summary>The invitation's terms with the new member's key, signed by that key and the invitation's.</summary>
    Acceptance = 6,

    /// <summary>An operation for the service that no client may send, such as deleting a snapshot.</summary>
    Command = 7,

    /// <summary>The service's region grows.</summary>
    Size = 8,
}

/// <summary>A tunable setting, named and written as in the cluster file.</summary>
internal sealed record Setting(string Name, string Value);

/// <summary>Drafts of changes, for <see cref="MemberChange.ProposedTo"/>.</summary>
internal static class ChangeOf
{
    private const int NoPrincipal = -1;

    public static MemberChange Address(ReplicaId replica, string host, int port) =>
        Draft(ChangeKind.Address, replica.Value) with { Host = host, Port = port };

    public static MemberChange Settings(IReadOnlyList<Setting> settings) =>
        Draft(ChangeKind.Settings, NoPrincipal) with { Settings = settings };

    /// <param name="byOperators">It is to be signed by a quorum of replicas, not by the present administrators.</param>
    public static MemberChange Administrators(Administrators successors, bool byOperators = false) =>
        Draft(ChangeKind.Administrators, NoPrincipal) with { Administrators = successors, ByOperators = byOperators };

    /// <param name="terms">A draft that adds a client or replaces a replica; its key is ignored.</param>
    /// <param name="expiresNanos">In agreed time, since 1970.</param>
    public static MemberChange Invitation(MemberChange terms, ReadOnlyMemory<byte> invitationKey, long expiresNanos) =>
        Terms(ChangeKind.Invitation, terms) with
        {
            InvitationKey = invitationKey,
            ExpiresNanos = expiresNanos,
            Uses = terms.Uses,
        };

    /// <summary>
    /// Revokes all places that have this client's key. For a registered client, the change names its generation.
    /// </summary>
    public static MemberChange Revocation(ClusterConfig members, ClientId client)
    {
        ClientInfo? named = members.FindClient(client);
        ClientInfo? owner = named is { Exists: true } ? members.FindClient(named.KeyOwner) : named;
        return Draft(ChangeKind.Member, (owner?.Id ?? client).Value) with
        {
            Generation = owner?.GenerationInRevocation ?? 0,
        };
    }

    public static MemberChange Command(ReadOnlyMemory<byte> operation) =>
        Draft(ChangeKind.Command, NoPrincipal) with { Command = operation };

    public static MemberChange Size(long bytes) => Draft(ChangeKind.Size, NoPrincipal) with { SizeBytes = bytes };

    public static MemberChange Withdrawal(int principal) => Draft(ChangeKind.Withdrawal, principal);

    public static MemberChange Acceptance(MemberChange invitation, ReadOnlyMemory<byte> publicKey) =>
        Terms(ChangeKind.Acceptance, invitation) with
        {
            InvitationKey = invitation.InvitationKey,
            ExpiresNanos = invitation.ExpiresNanos,
            PublicKey = publicKey,
        };

    private static MemberChange Terms(ChangeKind kind, MemberChange terms) => Draft(kind, terms.Principal) with
    {
        Host = terms.Host,
        Port = terms.Port,
        Name = terms.Name,
        RootSquash = terms.RootSquash,
        AllowedUids = terms.AllowedUids,
        AllowedGids = terms.AllowedGids,
        Generation = terms.Generation,
        Subdirectory = terms.Subdirectory,
        SilenceSeconds = terms.SilenceSeconds,
    };

    private static MemberChange Draft(ChangeKind kind, int principal) =>
        new() { Number = 0, Kind = kind, Principal = principal };
}

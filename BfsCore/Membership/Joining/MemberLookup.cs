namespace BfsCore.Membership.Joining;

/// <summary>Finds members by their public keys.</summary>
internal static class MemberLookup
{
    /// <returns>The replica's index or the client's identifier; null if no present member has the key.</returns>
    public static int? PrincipalOf(ClusterConfig members, ReadOnlyMemory<byte> key) =>
        members.Replicas.FirstOrDefault(r => r.PublicKey.Span.SequenceEqual(key.Span))?.Id.Value
        ?? members.Clients.FirstOrDefault(c => c is { Exists: true, Owner: null }
            && c.PublicKey.Span.SequenceEqual(key.Span))?.Id.Value;

    /// <summary>Whether the member that a change has brought is neither replaced nor revoked.</summary>
    public static bool IsCurrent(ClusterConfig members, MemberChange change) =>
        PrincipalOf(members, change.PublicKey) == change.Principal;
}

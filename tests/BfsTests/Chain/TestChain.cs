using BfsCore;
using BfsCore.Model.Configuration;
using BfsSim.Combined;

namespace BfsTests.Chain;

/// <summary>A cluster's configuration, and the keys to change it. Keys are known by their numbers.</summary>
internal static class TestChain
{
    public const int Ann = 11, Bob = 12, Eve = 13, Thief = 14, Invited = 15, Joiner = 16, FirstReplica = 20;
    public const int Spare = Limits.FirstClientId + 1;
    public const long Expiry = 1_000;

    public static byte[] Key(int number) => NumberedKey.Of(number).PublicKey;

    public static Administrators Board(int threshold, params int[] keys) =>
        new([.. keys.Select(key => new Administrator($"key {key}", Key(key)))], threshold);

    public static ClusterConfig Found(Administrators administrators, int spares = 3) => new()
    {
        Administrators = administrators,
        Replicas = [.. Enumerable.Range(0, 4).Select(i =>
            new ReplicaInfo(new ReplicaId(i), "host", 7000 + i, Key(FirstReplica + i)))],
        Clients = [.. Enumerable.Range(0, 1 + spares).Select(i => new ClientInfo(new ClientId(Limits.FirstClientId + i),
            i == 0 ? "founder" : "", i == 0 ? Key(1) : default, RootSquash: false, []))],
    };

    public static MemberChange Revocation() => new() { Number = 0, Principal = Limits.FirstClientId };

    public static MemberChange Replacement(int replica, int key) =>
        new() { Number = 0, Principal = replica, Host = "successor", Port = 7000 + replica, PublicKey = Key(key) };

    public static MemberChange Window(int size) => ChangeOf.Settings([new Setting("windowSize", $"{size}")]);

    public static MemberChange Invitation(int client = Spare, int key = Invited, long expiresNanos = Expiry) =>
        ChangeOf.Invitation(new MemberChange { Number = 0, Principal = client, Name = "laptop", AllowedUids = [1000] },
            Key(key), expiresNanos);

    /// <summary>The draft as the next change, signed by keys that may sign it.</summary>
    public static MemberChange Sign(this ClusterConfig members, MemberChange draft, params int[] keys) =>
        keys.Aggregate(draft.ProposedTo(members),
            (change, key) => change.SignedBy(members, Key(key), NumberedKey.Of(key)));

    /// <summary>The same with any keys, which claim the first places.</summary>
    public static MemberChange Forge(this ClusterConfig members, MemberChange draft, params int[] keys) =>
        AdminNode.Sign(draft.ProposedTo(members), Board(1, keys).Keys.Index());

    /// <summary>The members after a change that they must accept.</summary>
    public static ClusterConfig Make(this ClusterConfig members, MemberChange draft, params int[] keys)
    {
        MemberChange change = members.Sign(draft, keys);
        Assert.Null(change.RefusalIn(members, nowNanos: 0));
        return members.Then([change]);
    }

    public static RefusalReason? Refuses(this ClusterConfig members, MemberChange change, long nowNanos = 0) =>
        change.RefusalIn(members, nowNanos)?.Reason;

    public static void AssertSame(ClusterConfig expected, ClusterConfig found) =>
        Assert.Equal(expected.Changes.Select(c => c.Digest), found.Changes.Select(c => c.Digest));
}

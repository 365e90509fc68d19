using System.Net;
using System.Security.Cryptography;
using BfsCore.Crypto;

namespace BfsCore.Membership.Joining;

/// <summary>Leads a machine to a running cluster, and to the change that invites or names it.</summary>
/// <param name="Secret">The seed of the invitation's key; empty if the change names the machine's own key.</param>
/// <param name="Pin">A digest of the cluster file and the change.</param>
/// <param name="Contacts">Replicas to ask; only hosts and ports are set.</param>
internal sealed record MemberInvitation(byte[] Secret, byte[] Pin, IReadOnlyList<ReplicaInfo> Contacts) : Invitation
{
    private const int PinBytes = 16;
    private const int ScalarBytes = 32;
    private const int SecretFlag = 1, AnchorFlag = 2;

    /// <summary>For a movable change, whose pin omits the chain: a digest of the last that its author knew.</summary>
    public byte[] Anchor { get; init; } = [];

    public override string Id => Convert.ToHexStringLower(Pin, 0, 8);

    /// <summary>
    /// Names 2f+1 replicas other than the one that the change replaces, so that most of them work and agree on a
    /// refusal's reason.
    /// </summary>
    /// <param name="change">Numbered; it may still lack signatures.</param>
    public static MemberInvitation For(ClusterConfig members, MemberChange change, byte[] secret) => new(secret,
        PinOf(ClusterFingerprint.Of(members), change),
        [.. members.Replicas.Where(r => r.Id.Value != change.Principal).Take((2 * members.F) + 1)])
    {
        Anchor = change is { IsMovable: true, Previous.IsZero: false } ? AnchorOf(change.Previous) : [],
    };

    /// <summary>The private key that a secret stands for.</summary>
    public static KeySigner KeyOf(byte[] secret)
    {
        byte[] scalar = JoinCipher.Derive(secret, "bfs invitation key"u8, ScalarBytes);
        // Below the order of the curve. The secret has far fewer bits.
        scalar[0] &= 0x7f;
        using ECDsa key = P256.Signer(new ECParameters { Curve = ECCurve.NamedCurves.nistP256, D = scalar });
        return new KeySigner(key.ExportParameters(includePrivateParameters: true), () => 0);
    }

    /// <summary>The change that this invitation is about; null if it is unknown, or the cluster is another.</summary>
    public MemberChange? FindIn(ClusterConfig members)
    {
        Digest fingerprint = ClusterFingerprint.Of(members);
        return members.Changes.LastOrDefault(change => PinOf(fingerprint, change).AsSpan().SequenceEqual(Pin));
    }

    /// <param name="chain">Each change names the one before.</param>
    public bool Pins(ClusterConfig founding, IReadOnlyList<MemberChange> chain) =>
        chain is [.., var last] && PinOf(ClusterFingerprint.Of(founding), last).AsSpan().SequenceEqual(Pin)
        && (Anchor.Length == 0 || chain.Any(change => AnchorOf(change.Previous).AsSpan().SequenceEqual(Anchor)));

    internal static MemberInvitation Read(BinaryReader reader)
    {
        int flags = ReadNumber(reader, SecretFlag | AnchorFlag);
        byte[] secret = (flags & SecretFlag) != 0 ? ReadBytes(reader, SecretBytes) : [];
        byte[] pin = ReadBytes(reader, PinBytes), anchor = (flags & AnchorFlag) != 0 ? ReadBytes(reader, PinBytes) : [];
        var contacts = new ReplicaInfo[ReadNumber(reader, Limits.MaxReplicas)];
        for (int i = 0; i < contacts.Length; i++)
        {
            contacts[i] = new ReplicaInfo(default, ReadHost(reader, i == 0 ? "" : contacts[i - 1].Host),
                ReadNumber(reader, IPEndPoint.MaxPort), default);
        }
        return contacts.Length > 0 ? new MemberInvitation(secret, pin, contacts) { Anchor = anchor }
            : throw new FormatException();
    }

    private protected override void Write(BinaryWriter writer)
    {
        writer.Write((byte)Kind.Member);
        int flags = Secret.Length > 0 ? SecretFlag : 0;
        if (Anchor.Length > 0)
        {
            flags |= AnchorFlag;
        }
        writer.Write((byte)flags);
        writer.Write(Secret);
        writer.Write(Pin);
        writer.Write(Anchor);
        writer.Write7BitEncodedInt(Contacts.Count);
        for (int i = 0; i < Contacts.Count; i++)
        {
            WriteHost(writer, Contacts[i].Host, i == 0 ? "" : Contacts[i - 1].Host);
            writer.Write7BitEncodedInt(Contacts[i].Port);
        }
    }

    private static byte[] AnchorOf(in Digest change) => ClusterFingerprint.Bytes(change)[..PinBytes];

    /// <summary>
    /// Covers the cluster file and, through the change's digest, the chain up to it or to its basis. Signatures alone
    /// would let a replica with a former administrator's key present another chain.
    /// </summary>
    private static byte[] PinOf(in Digest fingerprint, MemberChange change) => SHA256.HashData(
        [.. ClusterFingerprint.Bytes(fingerprint), .. ClusterFingerprint.Bytes(change.Id)])[..PinBytes];
}

using System.Security.Cryptography;
using BfsCore.Crypto;
using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore;

/// <summary>
/// A change that the administrators have decided: a new machine and key for a replica, a new client, a revocation, or
/// since version 8 an address, settings, a size, a command, other administrators, or an invitation and what becomes of
/// it. Each names its predecessor's digest, so that the changes form one chain (docs/internals/membership.md,
/// "Members").
/// </summary>
public sealed record MemberChange
{
    /// <summary>The longest change of a member that a cluster's first and only administrator signs.</summary>
    public const int MaxBytes = 640;
    public const int MaxNameBytes = 64;
    public const int MaxUsers = 32;
    public const int MaxGroups = 32;

    /// <summary>The longest change of any kind. In its envelope it fits an MTU of 1 280.</summary>
    internal const int MaxExtendedBytes = 1118;

    /// <summary>The longest <see cref="Command"/>. It fits with the signatures of all administrators.</summary>
    internal const int MaxCommandBytes = 576;

    /// <summary>1 for the first change of a cluster, and then one more each time.</summary>
    public required long Number { get; init; }

    /// <summary><see cref="Digest"/> of the change before; zero for the first.</summary>
    public Digest Previous { get; init; }

    /// <summary>A replica's index or a client's identifier; negative if the change concerns neither.</summary>
    public required int Principal { get; init; }

    /// <summary>A new member's key; empty otherwise.</summary>
    public ReadOnlyMemory<byte> PublicKey { get; init; }

    /// <summary>A replica's host.</summary>
    public string Host { get; init; } = "";
    public int Port { get; init; }

    /// <summary>A client's name. This and the following properties are as in <see cref="ClientInfo"/>.</summary>
    public string Name { get; init; } = "";
    public bool RootSquash { get; init; }
    public IReadOnlyList<uint> AllowedUids { get; init; } = [];

    /// <summary>
    /// Replicas accept a change with groups only from version 8 on, because earlier builds cannot read it.
    /// </summary>
    public IReadOnlyList<uint> AllowedGids { get; init; } = [];

    /// <summary>Whether a replica gets a new machine and key.</summary>
    public bool IsOfReplica => Kind is ChangeKind.Member or ChangeKind.Acceptance && Principal < Limits.FirstClientId;

    public bool Revokes => Kind == ChangeKind.Member && PublicKey.IsEmpty;

    /// <summary>Identifies the change. It excludes the signatures, which are not unique.</summary>
    public Digest Digest => Digest.Read(SHA256.HashData(ChangeEncoding.Content(this)));

    /// <summary>The encoded change with its signatures; empty before it is proposed or signed.</summary>
    public ReadOnlyMemory<byte> Bytes { get; private init; }

    internal ChangeKind Kind { get; init; }

    /// <summary>The cluster's <see cref="ClusterConfig.Identity"/>; zero in the basic encoding.</summary>
    internal Digest Cluster { get; init; }

    internal IReadOnlyList<Setting> Settings { get; init; } = [];

    /// <summary>The service executes it as an operation of <see cref="ClientId"/> 0.</summary>
    internal ReadOnlyMemory<byte> Command { get; init; }

    /// <summary>The new size of the service's region.</summary>
    internal long SizeBytes { get; init; }

    /// <summary>The new administrators.</summary>
    internal Administrators Administrators { get; init; } = Administrators.None;

    /// <summary>An override: replica keys sign it, since the administrators' keys are lost.</summary>
    internal bool ByOperators { get; init; }

    /// <summary>In an invitation and its acceptance: the invitation's temporary public key.</summary>
    internal ReadOnlyMemory<byte> InvitationKey { get; init; }
    internal long ExpiresNanos { get; init; }

    /// <summary>
    /// A client's generation. This and the following two properties are as in <see cref="ClientInfo"/>.
    /// </summary>
    internal int Generation { get; init; }
    internal string Subdirectory { get; init; } = "";
    internal int SilenceSeconds { get; init; }

    /// <summary>
    /// For a standing invitation, which admits machines to any vacant places: how many may use it. Otherwise 0.
    /// </summary>
    internal int Uses { get; init; }

    /// <summary>For a movable change: the last change of the same subject; see <see cref="ProposalBases"/>.</summary>
    internal Digest Basis { get; init; }

    /// <summary>When a movable change expires, in agreed time since 1970; otherwise 0.</summary>
    internal long ValidUntilNanos { get; init; }

    /// <summary>
    /// True if the signatures do not cover the number and the predecessor, so that anybody may move the change to
    /// another position in the chain.
    /// </summary>
    internal bool IsMovable => ValidUntilNanos != 0;

    /// <summary>Identifies what was signed, wherever a movable change is in the chain.</summary>
    internal Digest Id => IsMovable ? (this with { Number = 0, Previous = default }).Digest : Digest;

    internal bool CanExpire => IsMovable || !InvitationKey.IsEmpty;

    /// <summary>
    /// False for an acceptance, which the joining machine signs. Only the other changes prove that earlier ones were
    /// executed.
    /// </summary>
    internal bool IsOfAdministrators => Kind != ChangeKind.Acceptance;

    /// <summary>The earlier change that this one's signers knew to be confirmed; zero if there is none.</summary>
    internal Digest Confirmed => this switch
    {
        { IsOfAdministrators: false } => default,
        { IsMovable: true } => Basis,
        _ => Previous,
    };

    internal bool AdmitsClient => Kind is ChangeKind.Member or ChangeKind.Acceptance && !Revokes && !IsOfReplica;

    /// <summary>Whether it has terms that builds before version 9 cannot read.</summary>
    internal bool HasLaterTerms => Generation != 0 || Subdirectory.Length > 0 || SilenceSeconds != 0 || Uses != 0;

    /// <summary>In the order of their signers; unchecked.</summary>
    internal IReadOnlyList<ChangeSignature> Signatures { get; private init; } = [];

    /// <summary>Whether it has the extended encoding of version 8.</summary>
    internal bool IsExtended => Kind != ChangeKind.Member || !Cluster.IsZero;

    /// <summary>
    /// The protocol version that this change needs. In an earlier version replicas ignore it, as that version's builds
    /// do.
    /// </summary>
    internal int NeededVersion
    {
        get
        {
            if (HasLaterTerms || IsMovable)
            {
                return ProtocolFeatures.ReusedPlaces;
            }
            int version = IsExtended || AllowedGids.Count > 0 ? ProtocolFeatures.ExtendedChanges : 0;
            foreach (Setting setting in Settings)
            {
                version = Math.Max(version, TunableSettings.Find(setting.Name)?.Version ?? 0);
            }
            return version;
        }
    }

    /// <summary>Signs as a cluster's only administrator.</summary>
    public MemberChange SignedBy(ISigner administrator) => With([Sign(0, administrator)]);

    /// <summary>
    /// Reads a change of a member that this administrator has signed alone. The bytes may be malformed or hostile.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> administrator, out MemberChange change) =>
        TryParse(bytes, out change) && !change.IsExtended
        && new Signers(Administrators.Single(administrator.ToArray()).Keys, 1).Authorize(change);

    /// <summary>What is wrong with it in a cluster, or null. Says nothing of its number or its signatures.</summary>
    public string? FirstProblem(ClusterConfig config) => ChangeRules.FirstProblem(this, config);

    /// <summary>
    /// Reads a change or a proposal without checking any signature. The bytes may be malformed or hostile.
    /// </summary>
    internal static bool TryParse(ReadOnlySpan<byte> bytes, out MemberChange change)
    {
        // Only the canonical encoding is accepted.
        change = ChangeEncoding.Read(bytes)!;
        return change is not null && change.Bytes.Span.SequenceEqual(bytes);
    }

    /// <summary>The <see cref="Digest"/> of an encoded change, which is not validated and may be malformed.</summary>
    internal static Digest DigestOf(ReadOnlySpan<byte> bytes) =>
        Digest.Read(SHA256.HashData(ChangeEncoding.ContentOf(bytes)));

    /// <summary>This draft as the next change of these members, without signatures.</summary>
    internal MemberChange ProposedTo(ClusterConfig members)
    {
        Authority authority = members.Authority;
        bool isBasic = Kind == ChangeKind.Member && authority.AcceptsBasicEncoding && !HasLaterTerms && !IsMovable;
        return (this with { Cluster = isBasic ? default : authority.Cluster, Signatures = [] }).MovedTo(members);
    }

    /// <summary>This change as the next one of these members. Only a movable one keeps valid signatures.</summary>
    internal MemberChange MovedTo(ClusterConfig members) =>
        (this with { Number = members.LastNumber + 1, Previous = members.LastDigest }).With(Signatures);

    /// <param name="members">As they are before this change.</param>
    internal Signers SignersIn(ClusterConfig members) => members.Authority.SignersOf(this);

    internal MemberChange SignedBy(ClusterConfig members, KeySigner signer) =>
        SignedBy(members, signer.PublicKey, signer);

    /// <summary>Adds a signature unless there are enough, and drops those that are invalid.</summary>
    /// <exception cref="ArgumentException">This key may not sign this change.</exception>
    internal MemberChange SignedBy(ClusterConfig members, ReadOnlySpan<byte> publicKey, ISigner signer)
    {
        Signers signers = SignersIn(members);
        int index = signers.IndexOf(publicKey);
        if (index < 0)
        {
            throw new ArgumentException("this key may not sign this change", nameof(publicKey));
        }
        List<ChangeSignature> valid = [.. signers.Valid(this)];
        if (valid.Count < signers.Needed && !valid.Exists(signature => signature.Signer == index))
        {
            valid.Add(Sign(index, signer));
        }
        return With([.. valid.OrderBy(signature => signature.Signer)]);
    }

    /// <summary>Why it cannot be the next change of these members at this time, or null.</summary>
    internal Refusal? RefusalIn(ClusterConfig members, long nowNanos) => Refusal.Of(this, members, nowNanos);

    /// <summary>Whether it is an invitation, or the acceptance of one, whose time is over.</summary>
    internal bool HasExpired(long nowNanos) => !InvitationKey.IsEmpty && nowNanos >= ExpiresNanos;

    /// <summary>Whether it would do nothing if it executed at this time.</summary>
    internal bool IsTooLateAt(long nowNanos) =>
        (Kind == ChangeKind.Acceptance && HasExpired(nowNanos)) || (IsMovable && nowNanos >= ValidUntilNanos);

    internal MemberChange With(IReadOnlyList<ChangeSignature> signatures) =>
        this with { Signatures = signatures, Bytes = ChangeEncoding.Write(this, signatures) };

    private ChangeSignature Sign(int index, ISigner signer)
    {
        byte[] signature = new byte[ChangeEncoding.SignatureBytes];
        signer.Sign(ChangeEncoding.Statement(this), signature);
        return new ChangeSignature(index, signature);
    }
}

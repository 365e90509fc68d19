using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;

namespace BfsCore;

/// <summary>How the service is run.</summary>
public enum ClusterMode
{
    /// <summary>BFT: 3f+1 replicas, messages authenticated by MACs (chapter 3).</summary>
    Bft,

    /// <summary>NO-REP: one unreplicated server behind the same transport, the baseline of chapter 8.</summary>
    NoRep,

    /// <summary>
    /// BFT-PK: 3f+1 replicas, messages authenticated by signatures (§2.3); no recovery. For comparison (§8.3.3).
    /// </summary>
    BftPk,
}

/// <summary>The faults that a cluster tolerates in f of its replicas.</summary>
public enum FaultModel
{
    /// <summary>Any behavior, including lies: 3f+1 replicas.</summary>
    Byzantine,

    /// <summary>
    /// Crashes, power failures and damaged disks: 2f+1 replicas, which run Viewstamped Replication. One replica that
    /// lies can corrupt the state.
    /// </summary>
    Crashes,
}

/// <summary>A replica as the cluster file names it.</summary>
/// <param name="PublicKey">P-256 point, uncompressed, 65 bytes: verifies signatures and wraps session keys.</param>
public sealed record ReplicaInfo(ReplicaId Id, string Host, int Port, ReadOnlyMemory<byte> PublicKey)
{
    /// <summary>Where it listens, if it is on this machine under another address than its public one.</summary>
    internal System.Net.IPEndPoint? Listen { get; init; }
}

/// <summary>A client as the cluster file names it, with what it may act as.</summary>
/// <param name="RootSquash">Operations of uid 0 are executed as uid and gid 65534.</param>
/// <param name="AllowedUids">Empty: any. Otherwise operations of other users are refused.</param>
public sealed record ClientInfo(ClientId Id, string Name, ReadOnlyMemory<byte> PublicKey, bool RootSquash,
    IReadOnlyList<uint> AllowedUids)
{
    /// <summary>
    /// The groups of a client that <see cref="IsLimited"/>; the file service ignores others from version 8 on. Empty:
    /// the groups that have the numbers of its users.
    /// </summary>
    public IReadOnlyList<uint> AllowedGids { get; init; } = [];

    /// <summary>It may act as some users only, and not as root.</summary>
    public bool IsLimited => AllowedUids.Count > 0 && !MayActAs(0);

    /// <summary>Whether its operations can be executed as this user.</summary>
    public bool MayActAs(uint uid) =>
        !(RootSquash && uid == 0) && (AllowedUids.Count == 0 || AllowedUids.Contains(uid));

    /// <summary>Whether its users count as members of this group when they name it.</summary>
    public bool MayUseGroup(uint gid) => !IsLimited
        || (AllowedGids.Count > 0 ? AllowedGids.Contains(gid) : MayActAs(gid));

    /// <summary>The client has been revoked, and may do nothing any more.</summary>
    public bool IsRevoked { get; init; }

    /// <summary>Neither a placeholder for a future client, nor revoked.</summary>
    public bool Exists => !IsRevoked && !PublicKey.IsEmpty;

    /// <summary>
    /// Increases with each client that gets this <see cref="Id"/>. A service that keeps something for each client
    /// should keep this with it.
    /// </summary>
    public int Generation { get; init; }

    /// <summary>The directory of the drive that it is confined to; empty if it is not.</summary>
    internal string Subdirectory { get; init; } = "";

    /// <summary>The inactivity timeout after which the replicas revoke it; 0: none.</summary>
    internal int SilenceSeconds { get; init; }

    /// <summary>The client that has taken this place for a further mount; null if it is a member by itself.</summary>
    internal ClientId? Owner { get; init; }

    /// <summary>The number of the standing invitation that has admitted it; 0 if none has.</summary>
    internal int Invitation { get; init; }

    /// <summary>The number of the change that revoked it, or the greatest if it has lapsed; otherwise 0.</summary>
    internal long LeftAt { get; init; }

    /// <summary>A rescue without the cluster file assumes that it exists. The place may be vacant.</summary>
    internal bool IsGuessed { get; init; }

    /// <summary>It has its place by the <see cref="ClientRegistry"/>, not by the chain.</summary>
    internal bool IsRegistered => Invitation != 0 || Owner is not null;

    /// <summary>What a revocation of it names: 0 stands for the holder that the chain has admitted.</summary>
    internal int GenerationInRevocation => IsRegistered ? Generation : 0;

    internal bool IsConfined => Subdirectory.Length > 0;

    internal ClientId KeyOwner => Owner ?? Id;

    /// <summary>The generation of whoever takes this vacant place.</summary>
    internal int NextGeneration => IsRevoked ? Generation + 1 : 0;
}

/// <summary>What replicas wait for before they acknowledge something as durable.</summary>
public enum Durability
{
    /// <summary>Quorum-durable: on the disks of 2f+1 replicas.</summary>
    Disk,

    /// <summary>In their memory: the machines have batteries, or the last seconds may be lost.</summary>
    Memory,
}

/// <summary>Whether network traffic is encrypted.</summary>
public enum Encryption
{
    /// <summary>Encrypted unless every replica's host is "localhost" or a loopback address.</summary>
    Auto,

    /// <summary>Encrypted on loopback too.</summary>
    Always,

    /// <summary>
    /// Authenticated, but not encrypted. With a multicast group there are no channels between machines, and only the
    /// protocol retransmits lost datagrams.
    /// </summary>
    Never,
}

/// <summary>
/// Everything that all replicas and clients of a cluster must agree on before the first message. Read from the cluster
/// file, never changed: what changes while the cluster is in use are its members (ClusterConfig.Members.cs).
/// </summary>
public sealed partial record ClusterConfig
{
    /// <summary>RFC 1035.</summary>
    private const int MaxHostLength = 253;

    internal const int DefaultScrubHours = 168;

    private const int FirstCrashOnlyVersion = 8;

    public required IReadOnlyList<ReplicaInfo> Replicas { get; init; }
    public required IReadOnlyList<ClientInfo> Clients { get; init; }

    public ClusterMode Mode { get; init; } = ClusterMode.Bft;

    /// <summary>The faults that the cluster tolerates. Only <see cref="ClusterMode.Bft"/> has a choice.</summary>
    public FaultModel Tolerates { get; init; } = FaultModel.Byzantine;

    /// <summary>Whether network traffic is encrypted.</summary>
    public Encryption Encryption { get; init; } = Encryption.Auto;

    /// <summary>
    /// IP multicast group for replica-to-replica messages, "address:port"; null for unicast. Only for what is not
    /// encrypted.
    /// </summary>
    public string? MulticastGroup { get; init; }

    /// <summary>Largest UDP payload sent, bytes; longer messages go in fragments.</summary>
    public int DatagramBytes { get; init; } = 65_507;

    /// <summary>K: a checkpoint is taken after every batch whose number is a multiple of it (§2.3.4).</summary>
    public int CheckpointPeriod { get; init; } = 128;

    /// <summary>
    /// L: how many sequence numbers the log holds above the low water mark (§2.3.4). A multiple of K, at least 2K.
    /// </summary>
    public int LogSize { get; init; } = 256;

    /// <summary>w of §5.1.4: how many batches the primary runs in parallel.</summary>
    public int WindowSize { get; init; } = 4;

    /// <summary>
    /// Requests whose operation is larger are sent by the client to all replicas, not inlined (§5.1.5), bytes.
    /// </summary>
    public int InlineThresholdBytes { get; init; } = 255;

    /// <summary>Whether a request goes to all replicas, and the PRE-PREPARE only names it (§5.1.5).</summary>
    internal bool IsSeparate(int operationBytes) =>
        operationBytes > InlineThresholdBytes || BulkLimits.IsBulk(operationBytes);

    /// <summary>Results up to this size come in full from every replica (§5.1.1), bytes.</summary>
    public int DigestReplyThresholdBytes { get; init; } = 32;

    /// <summary>Most requests in a batch.</summary>
    public int MaxBatchRequests { get; init; } = 64;

    /// <summary>Most bytes of requests inlined in a pre-prepare.</summary>
    public int MaxBatchInlineBytes { get; init; } = 16 * 1024;

    /// <summary>How many requests a client may have outstanding, each in a slot with its own timestamps.</summary>
    public int SlotsPerClient { get; init; } = 64;

    /// <summary>
    /// Whether clients may use the read-only optimisation (§5.1.3). On: every reply needs 2f+1 (pitfall 14).
    /// </summary>
    public bool ReadOnlyOptimization { get; init; } = true;

    /// <summary>Whether read-only requests go to 2f+1 replicas first, or to all at once as in the thesis.</summary>
    public bool PreferredQuorums { get; init; } = true;

    /// <summary>Whether replicas execute prepared batches before they commit (§5.1.2).</summary>
    public bool TentativeExecution { get; init; } = true;

    /// <summary>What must survive a power failure of all replicas.</summary>
    public Durability Durability { get; init; } = Durability.Disk;

    /// <summary>Whether each vote is on disk before it is sent, so that no power failure undoes an operation.</summary>
    internal bool SyncVotes { get; init; }

    /// <summary>Whether commits are piggybacked on the next pre-prepare or prepare (§5.1.2).</summary>
    public bool PiggybackCommits { get; init; } = true;

    /// <summary>
    /// Backups refuse a pre-prepare whose time is further from their own clock (§5.4, pitfall 11), milliseconds.
    /// </summary>
    public int MaxClockSkewMillis { get; init; } = 10_000;

    /// <summary>A process has addresses for 128 TiB, and digests and the rest need some.</summary>
    public const long MaxServiceStateBytes = 1L << 46;

    /// <summary>Replicated bytes of the service (the drive's size with its tables); sparse on disk.</summary>
    public long ServiceStateBytes { get; init; } = 16L << 30;

    /// <summary>Null unless the cluster was founded on another's state.</summary>
    internal Origin? Origin { get; init; }

    /// <summary>The size that the service has laid out its region for; it continues in what lies beyond.</summary>
    internal long LayoutBytes => Origin?.LayoutBytes ?? ServiceStateBytes;

    /// <summary>The checkpoint that precedes the first batch.</summary>
    internal SeqNum FirstCheckpoint => Origin is null ? default : Origin.Checkpoint;

    /// <summary>The owner of a new drive's root directory. At first only this user and root can create files.</summary>
    public uint OwnerUid { get; init; }

    /// <summary>The group of the root directory of a new drive.</summary>
    public uint OwnerGid { get; init; }

    /// <summary>A new drive's root directory has mode 1777, so that every user can create files.</summary>
    public bool SharedRoot { get; init; }

    /// <summary>
    /// The protocol version that the cluster began with. A crash-only cluster has at least 8, even if its file does not
    /// say so.
    /// </summary>
    internal int FirstVersion
    {
        get => Tolerates == FaultModel.Crashes ? Math.Max(field, FirstCrashOnlyVersion) : field;
        init;
    }

    /// <summary>
    /// The <see cref="ProtocolVersion.Generation"/> that requests must name. It is not in the cluster file. Tests and
    /// simulations set it to zero, so that a cluster can run an earlier version and write the logs of one.
    /// </summary>
    internal int Generation { get; init; } = ProtocolVersion.Generation;

    /// <summary>
    /// The initial view-change timeout (§2.3.5), milliseconds. Measured response times shorten it, down to a quarter.
    /// </summary>
    public int ViewChangeTimeoutMillis { get; init; } = 1_000;

    /// <summary>The view changes after this many checkpoints even without a fault (pitfall 9); 0: never.</summary>
    public int ViewRotationCheckpoints { get; init; } = 4_096;

    /// <summary>
    /// Pages of the state compared with their digests in the background, per second (§5.3.3); 0 for none.
    /// </summary>
    public int ScrubPagesPerSecond { get; init; } = 800;

    /// <summary>The period within which scrubbing covers the whole state, hours.</summary>
    public int ScrubHours { get; init; } = DefaultScrubHours;

    /// <summary>The most that a replica fetches in a state transfer, in 10^6 bytes per second; 0: no limit.</summary>
    public int TransferMegabytesPerSecond { get; init; }

    /// <summary>How the drive stores new data of large files.</summary>
    internal DataLayout Data { get; init; }

    /// <summary>How many fragments yield a new chunk; 0 if there are no new chunks.</summary>
    internal int DataFragments => Data switch
    {
        DataLayout.Pages => 0,
        DataLayout.Copies => 1,
        _ => N - (2 * F),
    };

    /// <summary>Why this kind of cluster cannot have its <see cref="Data"/>, or null.</summary>
    internal string? DataProblem => Data switch
    {
        not DataLayout.Pages when Mode != ClusterMode.Bft => "only a cluster with mode \"bft\" stores chunks",
        DataLayout.Coded when Tolerates == FaultModel.Crashes =>
            "a crash-only cluster cannot code its data: a write may reach only one replica that survives; use copies",
        _ => null,
    };

    /// <summary>
    /// T_k: the interval at which replicas and clients choose new session keys (§4.3.1), milliseconds; 0: only at
    /// startup.
    /// </summary>
    public int KeyRefreshMillis { get; init; } = 15_000;

    /// <summary>
    /// T_w: the interval of each replica's proactive recovery (§4.3.3), staggered, seconds; 0: never.
    /// </summary>
    public int WatchdogSeconds { get; init; } = 3_600;

    /// <summary>A recovery that takes longer raises an alarm at all replicas (§4.3.3, pitfall 42), seconds.</summary>
    public int RecoveryAlarmSeconds { get; init; } = 120;

    public int N => Replicas.Count;

    /// <summary>How messages are laid out and authenticated.</summary>
    public MessageFormat Format =>
        (Mode == ClusterMode.BftPk ? MessageFormat.Signatures(N) : MessageFormat.Macs(N)) with
        {
            Generation = Generation,
        };

    /// <summary>Whether keys are changed and replicas recovered (BFT-PR, chapter 4).</summary>
    public bool CanRecover => Mode == ClusterMode.Bft;

    /// <summary>How many replicas may be faulty: n = 3f+1, or 2f+1 if they only crash.</summary>
    public int F => (N - 1) / ReplicasPerFault;

    /// <summary>n - f: any two such sets share a replica that does not lie.</summary>
    public int Quorum => Mode == ClusterMode.NoRep ? 1 : Quorums.Quorum;

    /// <summary>At least one replica that does not lie: f+1, or 1 if replicas only crash.</summary>
    public int WeakQuorum => Quorums.Weak;

    internal Quorums Quorums => Tolerates == FaultModel.Crashes ? Quorums.CrashOnly(F) : Quorums.Byzantine(F);

    private int ReplicasPerFault => Tolerates == FaultModel.Crashes ? 2 : 3;

    /// <summary>
    /// Identifies the cluster: a digest of its replicas' initial public keys, and of the algorithm that they run.
    /// </summary>
    public Digest Identity()
    {
        using var hash =
            System.Security.Cryptography.IncrementalHash.CreateHash(
            System.Security.Cryptography.HashAlgorithmName.SHA256);
        foreach (ReplicaInfo replica in Founding.Replicas)
        {
            hash.AppendData(replica.PublicKey.Span);
        }
        if (Mode == ClusterMode.BftPk)
        {
            // Its vote logs are of no use to the other mode.
            hash.AppendData("bft-pk"u8);
        }
        if (Tolerates == FaultModel.Crashes)
        {
            hash.AppendData("crash-only"u8);
        }
        return Digest.Read(hash.GetHashAndReset());
    }

    /// <summary>The client of that identifier, or null.</summary>
    public ClientInfo? FindClient(ClientId id)
    {
        int index = ClientIndex(id);
        return index < 0 ? null : Clients[index];
    }

    /// <summary>
    /// The position of a client in <see cref="Clients"/>: identifiers are consecutive from
    /// <see cref="Limits.FirstClientId"/>. Negative when there is none.
    /// </summary>
    public int ClientIndex(ClientId id)
    {
        int index = id.Value - Limits.FirstClientId;
        return index >= 0 && index < Clients.Count ? index : -1;
    }

    /// <summary>The size of a table of replicas, then clients.</summary>
    internal int PrincipalCount => N + Clients.Count;

    /// <summary>A principal's index in such a table; negative for a stranger.</summary>
    internal int PlaceOf(int principal)
    {
        if (principal >= 0 && principal < N)
        {
            return principal;
        }
        return ClientIndex(new ClientId(principal)) is var client and >= 0 ? N + client : -1;
    }

    /// <summary>
    /// How many principals may have requests ordered: the clients, then the replicas, for their recoveries (§4.3.2).
    /// </summary>
    public int RequesterCount => Clients.Count + N;

    /// <summary>
    /// A requester's index: clients first, then replicas, which have one slot each. Negative if there is no such
    /// principal or slot. Replicas make requests only in the mode with recovery.
    /// </summary>
    public int RequesterIndex(ClientId id, int slot)
    {
        if (id.Value >= 0 && id.Value < N)
        {
            return slot == 0 && CanRecover ? Clients.Count + id.Value : -1;
        }
        return slot < SlotsPerClient ? ClientIndex(id) : -1;
    }

    public ClientId RequesterAt(int index) =>
        index < Clients.Count ? Clients[index].Id : new ClientId(index - Clients.Count);

    /// <summary>The first thing that is wrong with the values or their relations, or null.</summary>
    public string? FirstProblem()
    {
        if (Tolerates == FaultModel.Crashes && Mode != ClusterMode.Bft)
        {
            return "only a cluster with mode \"bft\" can be crash-only";
        }
        if (SyncVotes && Durability != Durability.Disk)
        {
            return "syncVotes needs durability \"disk\"";
        }
        if (Mode == ClusterMode.NoRep && N != 1)
        {
            return "an unreplicated cluster has exactly one server";
        }
        if (Mode != ClusterMode.NoRep && (F < 1 || N % ReplicasPerFault != 1 || N > Limits.MaxReplicas))
        {
            return Tolerates == FaultModel.Crashes
                ? $"a crash-only cluster has 2f+1 replicas (3, 5, 7, ... up to {Limits.MaxReplicas}), not {N}"
                : $"a cluster has 3f+1 replicas (4, 7, 10, ... up to {Limits.MaxReplicas}), not {N}";
        }
        for (int i = 0; i < N; i++)
        {
            if (Replicas[i].Id.Value != i)
            {
                return $"replicas are numbered 0 to {N - 1} in order; found {Replicas[i].Id.Value} at place {i}";
            }
            if (Replicas[i].Host.Length is 0 or > MaxHostLength)
            {
                return $"replica {i} needs a host: a name or address of at most {MaxHostLength} letters";
            }
        }
        for (int i = 0; i < Clients.Count; i++)
        {
            if (Clients[i].Id.Value != Limits.FirstClientId + i)
            {
                return $"clients are numbered from {Limits.FirstClientId} in order; found {Clients[i].Id.Value} at "
                    + $"place {i}";
            }
        }
        if (MulticastGroup is { } group && !IsMulticastGroup(group))
        {
            return $"multicastGroup \"{group}\" must be an IPv4 multicast address and port, like 239.1.2.3:7777";
        }
        if (CheckpointPeriod < 1 || LogSize < 2L * CheckpointPeriod || LogSize % CheckpointPeriod != 0)
        {
            return $"logSize ({LogSize}) must be a multiple of checkpointPeriod ({CheckpointPeriod}) and at least "
                + $"twice it";
        }
        if (WindowSize < 1 || WindowSize > CheckpointPeriod)
        {
            return $"windowSize ({WindowSize}) must be from 1 to checkpointPeriod ({CheckpointPeriod})";
        }
        if (InlineThresholdBytes < 0 || InlineThresholdBytes > MaxBatchInlineBytes)
        {
            return "inlineThresholdBytes must be from 0 to maxBatchInlineBytes";
        }
        if (MaxBatchInlineBytes > 256 * 1024)
        {
            return "maxBatchInlineBytes must be at most 262144";
        }
        if (DigestReplyThresholdBytes < 0)
        {
            return "digestReplyThresholdBytes must not be negative";
        }
        if (MaxBatchRequests is < 1 or > 1024)
        {
            return "maxBatchRequests must be from 1 to 1024";
        }
        if (SlotsPerClient is < 1 or > 256)
        {
            return "slotsPerClient must be from 1 to 256";
        }
        if (DatagramBytes is < 512 or > 65_507)
        {
            return "datagramBytes must be from 512 to 65507";
        }
        if (ScrubPagesPerSecond is < 0 or > 1_000_000)
        {
            return "scrubPagesPerSecond must be from 0 to 1000000";
        }
        if (ScrubHours is < 1 or > 100_000)
        {
            return "scrubHours must be from 1 to 100000";
        }
        if (TransferMegabytesPerSecond is < 0 or > 1_000_000)
        {
            return "transferMegabytesPerSecond must be from 0 to 1000000; 0 means no limit";
        }
        if (KeyRefreshMillis is not 0 and < 100)
        {
            return "keyRefreshMillis must be 0 or at least 100: several times what a message takes (§4.3.3)";
        }
        if (RecoveryAlarmSeconds < 1)
        {
            return "recoveryAlarmSeconds must be positive";
        }
        if (WatchdogSeconds is not 0 and < 10)
        {
            return "watchdogSeconds must be 0 or at least 10: a recovery must end before the next one begins";
        }
        if (Mode == ClusterMode.BftPk && (KeyRefreshMillis != 0 || WatchdogSeconds != 0))
        {
            return "BFT-PK has no recovery: keyRefreshMillis and watchdogSeconds must be 0 with mode \"bft-pk\"";
        }
        if (ViewRotationCheckpoints < 0)
        {
            return "viewRotationCheckpoints must not be negative; 0 means never";
        }
        if (MaxClockSkewMillis < 1 || ViewChangeTimeoutMillis < 1)
        {
            return "maxClockSkewMillis and viewChangeTimeoutMillis must be positive";
        }
        if (ServiceStateBytes < 1 << 20 || ServiceStateBytes % 4096 != 0 || ServiceStateBytes > MaxServiceStateBytes)
        {
            return "serviceStateBytes must be a multiple of 4096 from 1 MiB to 64 TiB";
        }
        if (Origin is not null && (Mode != ClusterMode.Bft || FirstCheckpoint.Value % CheckpointPeriod != 0
            || LayoutBytes < 1 << 20 || LayoutBytes % 4096 != 0 || LayoutBytes > ServiceStateBytes))
        {
            return "a cluster with an origin has mode \"bft\", a checkpointPeriod that is a power of two, and "
                + "layoutBytes of at most serviceStateBytes";
        }
        return Clients.All(client => Subdirectories.IsValid(client.Subdirectory)) ? DataProblem : Subdirectories.Rule;
    }

    private static bool IsMulticastGroup(string text) =>
        System.Net.IPEndPoint.TryParse(text, out System.Net.IPEndPoint? group) && group.Port > 0
        && group.AddressFamily == System.Net.Sockets.AddressFamily.InterNetwork
        && group.Address.GetAddressBytes()[0] is >= 224 and <= 239;
}

using System.Runtime.InteropServices;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.State;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>
/// The library's own pages of the replicated state: agreed time, and each client slot's last executed request and
/// result (§2.3.3, §5.5). They are under the Merkle root, so exactly-once execution survives state transfer and
/// rollback (pitfalls 6 and 26).
///
/// Page 0 holds agreed time, the version, the size, each replica's last recovery and space limit, and the last member
/// change. Then comes a 512-byte record per slot, with short results inline; then a sparse 64 KB area per slot for long
/// results. No result fills an area: the ends of a client's first two areas hold its verifiers. The rest of page 0 and
/// the end of each client's last area belong to the <see cref="RegistryTable"/>.
/// </summary>
internal sealed class ReplyTable
{
    private const int RecordBytes = 512;
    private const int RecordHeaderBytes = 56;
    private const int InlineResultBytes = RecordBytes - RecordHeaderBytes;
    private const int OverflowBytes = 64 * 1024;
    private const long NanosPerSecond = 1_000_000_000;

    [StructLayout(LayoutKind.Sequential)]
    private struct Record
    {
        public ulong Session;
        public ulong Timestamp;
        public int ResultBytes;

        /// <summary>In slot 0 of an ephemeral client: when its last request was executed, since 1970.</summary>
        public uint HeardSeconds;
        public Digest ResultDigest;
    }

    [StructLayout(LayoutKind.Sequential)]
    private struct Header
    {
        public long LastTimeNanos;
        public long Version;

        // Zero before version 8.
        public long ClockNanos;
        public long ElapsedNanos;
        public long GrownBytes;

        // Zero before version 9.
        public LargeStepTurns LargeSteps;
    }

    /// <summary>
    /// A replica's last recovery (§4.3.2). It is part of the state, so a state transfer carries it (pitfall 41).
    /// </summary>
    /// <param name="Counter">The recovery request's counter; 0 if there was none.</param>
    /// <param name="Seq">n_R: the batch in which the request was executed.</param>
    /// <param name="Point">H: the recovery point.</param>
    /// <param name="TimeNanos">Agreed time of that batch.</param>
    [StructLayout(LayoutKind.Sequential)]
    public readonly record struct Recovery(ulong Counter, long Seq, long Point, long TimeNanos);

    /// <summary>A replica's last report of its disk space.</summary>
    /// <param name="Counter">The counter of the reporting request; 0 if there was none.</param>
    /// <param name="LimitBytes">How much of the service's state may be in use.</param>
    [StructLayout(LayoutKind.Sequential)]
    public readonly record struct Space(ulong Counter, long LimitBytes);

    /// <summary>The last executed member change.</summary>
    /// <param name="Number">The change's number; 0 if there was none.</param>
    /// <param name="Seq">The batch in which it was executed.</param>
    /// <param name="Digest">The change's digest.</param>
    [StructLayout(LayoutKind.Sequential)]
    public readonly record struct MemberState(long Number, long Seq, Digest Digest);

    /// <summary>The latest session of a client in which a request was executed, and its verifier.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct SessionVerifier(ulong Session, long Value);

    /// <summary>How many slot verifiers fit after the largest result and a <see cref="SessionVerifier"/>.</summary>
    private const int VerifiersPerArea = (OverflowBytes - Limits.MaxResultBytes - 16) / sizeof(long);

    private const int RecoveriesAt = 64;
    private const int RecoveryBytes = 32;
    private const int SpacesAt = RecoveriesAt + (Limits.MaxReplicas * RecoveryBytes);
    private const int SpaceBytes = 16;
    private const int MembersAt = SpacesAt + (Limits.MaxReplicas * SpaceBytes);

    private readonly StateRegion _region;
    private readonly int _clients;
    private readonly int _slotsPerClient;
    private readonly int _replicas;
    private readonly int _maxFaulty;
    private readonly long _overflowStart;
    private readonly long _firstVersion;

    public ReplyTable(StateRegion region, ClusterConfig config)
    {
        _region = region;
        _clients = config.Clients.Count;
        _slotsPerClient = config.SlotsPerClient;
        _replicas = config.N;
        _overflowStart = OverflowStart(_clients, _slotsPerClient);
        (_firstVersion, _maxFaulty) = (config.FirstVersion, config.F);
        Registry = new RegistryTable(region, MembersAt + Unsafe.SizeOf<MemberState>(), _clients, RegistrationAt);
        BfsAssert.That(region.SizeBytes >= SizeFor(config));
    }

    internal RegistryTable Registry { get; }

    /// <summary>The table's size in bytes, a whole number of pages.</summary>
    public static long SizeFor(ClusterConfig config) => SizeFor(config.Clients.Count, config.SlotsPerClient);

    internal static long SizeFor(int clients, int slotsPerClient) =>
        OverflowStart(clients, slotsPerClient) + ((long)clients * slotsPerClient * OverflowBytes);

    /// <summary>Whether a table's first page has elapsed time, though no batch has raised the version to it.</summary>
    internal static bool BeganWithSeparateClocks(ReadOnlySpan<byte> firstPage) =>
        MemoryMarshal.Read<Header>(firstPage) is { Version: < ProtocolFeatures.SeparateClocks, ElapsedNanos: not 0 };

    private static long OverflowStart(int clients, int slotsPerClient)
    {
        long end = PagedState.PageBytes + ((long)clients * slotsPerClient * RecordBytes);
        return (end + PagedState.PageBytes - 1) / PagedState.PageBytes * PagedState.PageBytes;
    }

    /// <summary>Agreed time of the last executed batch, nanoseconds.</summary>
    public long LastTimeNanos
    {
        get => _region.Get<Header>(0).LastTimeNanos;
        set => _region.Modify<Header>(0).LastTimeNanos = value;
    }

    /// <summary><see cref="LastTimeNanos"/> as of a checkpoint that the state holds.</summary>
    internal static long LastTimeNanosAt(PagedState pages, SeqNum checkpoint) =>
        MemoryMarshal.Read<Header>(pages.PageAt(checkpoint, 0)).LastTimeNanos;

    /// <summary>The agreed times of the last executed batch.</summary>
    internal BatchTime Time
    {
        get
        {
            ref readonly Header header = ref _region.Get<Header>(0);
            return header.ElapsedNanos == 0
                ? new BatchTime(header.LastTimeNanos, header.LastTimeNanos, header.LastTimeNanos)
                : new BatchTime(header.LastTimeNanos, header.ClockNanos, header.ElapsedNanos);
        }
    }

    /// <summary>Advances the agreed times at the start of a batch, given its proposed time.</summary>
    internal BatchTime AdvanceTime(long proposedNanos, ClusterConfig config)
    {
        BatchTime time = Time.Next(proposedNanos, (int)Version, config);
        ref Header header = ref _region.Modify<Header>(0);
        header.LastTimeNanos = time.Logical;
        if (Version >= ProtocolFeatures.SeparateClocks)
        {
            (header.ClockNanos, header.ElapsedNanos) = (time.Clock, time.Elapsed);
        }
        return time;
    }

    /// <summary>The protocol version from the next batch on; initially the cluster's first version.</summary>
    public long Version
    {
        get => Math.Max(RecordedVersion, _firstVersion);
        set => _region.Modify<Header>(0).Version = value;
    }

    /// <summary>The version in the state itself, which is all that a rescue without the cluster file sees.</summary>
    internal long RecordedVersion => _region.Get<Header>(0).Version;

    /// <summary>The size of the service's region; zero while it is the cluster file's.</summary>
    internal long GrownBytes
    {
        get => _region.Get<Header>(0).GrownBytes;
        set => _region.Modify<Header>(0).GrownBytes = value;
    }

    internal ref LargeStepTurns ChangeLargeSteps() => ref _region.Modify<Header>(0).LargeSteps;

    public Recovery LastRecovery(ReplicaId replica) =>
        _region.Get<Recovery>(RecoveriesAt + (replica.Value * RecoveryBytes));

    public void StoreRecovery(ReplicaId replica, in Recovery recovery) =>
        _region.Modify<Recovery>(RecoveriesAt + (replica.Value * RecoveryBytes)) = recovery;

    public Space SpaceOf(ReplicaId replica) => _region.Get<Space>(SpacesAt + (replica.Value * SpaceBytes));

    public void StoreSpace(ReplicaId replica, in Space space) =>
        _region.Modify<Space>(SpacesAt + (replica.Value * SpaceBytes)) = space;

    public MemberState Members
    {
        get => _region.Get<MemberState>(MembersAt);
        set => _region.Modify<MemberState>(MembersAt) = value;
    }

    /// <summary>Resets a replaced replica's request counters: its successor starts from zero.</summary>
    public void ForgetRequestsOf(ReplicaId replica)
    {
        StoreRecovery(replica, LastRecovery(replica) with { Counter = 0 });
        StoreSpace(replica, default);
    }

    /// <summary>
    /// How much of the service's state may be in use: the (f+1)-th smallest reported limit, so that a correct replica
    /// has at most that much space; null unless f+1 replicas have reported.
    /// </summary>
    public long? SpaceLimit
    {
        get
        {
            Span<long> limits = stackalloc long[_replicas];
            for (int i = 0; i < limits.Length; i++)
            {
                Space space = SpaceOf(new ReplicaId(i));
                limits[i] = space.Counter == 0 ? long.MaxValue : space.LimitBytes;
            }
            limits.Sort();
            long limit = limits[_maxFaulty];
            return limit == long.MaxValue ? null : limit;
        }
    }

    /// <summary>
    /// Compares a request with the slot's last executed one: negative if it is older, zero if it is the same, positive
    /// if it is new. A new session restarts the timestamps (pitfall 3) and begins in slot 0, so delayed requests of
    /// earlier sessions are stale in all slots.
    /// </summary>
    public int Compare(int client, int slot, ulong session, ulong timestamp)
    {
        if (client >= _clients)
        {
            // A replica's requests are sequential, with increasing counters.
            var replica = new ReplicaId(client - _clients);
            return timestamp.CompareTo(Math.Max(LastRecovery(replica).Counter, SpaceOf(replica).Counter));
        }
        ref readonly Record record = ref _region.Get<Record>(RecordAt(client, slot));
        ulong latest = _region.Get<Record>(RecordAt(client, 0)).Session, mark = ClientCounters.MarkOf(latest);
        if (session < latest
            || (mark != 0 && mark != ClientCounters.MarkOf(session) && Version >= ProtocolFeatures.ReusedPlaces))
        {
            return -1;
        }
        return session != record.Session ? session.CompareTo(record.Session) : timestamp.CompareTo(record.Timestamp);
    }

    /// <summary>Clears a place for its next holder, and makes all requests of the earlier ones stale.</summary>
    internal void Reuse(int client, int generation)
    {
        byte[] registration = _region.Read(RegistrationAt(client), Registration.SizeBytes).ToArray();
        _region.Modify(RecordAt(client, 0), _slotsPerClient * RecordBytes).Clear();
        for (long at = OverflowAt(client, 0); at < OverflowAt(client + 1, 0); at += PagedState.PageBytes)
        {
            _region.ClearPage(at);
        }
        if (registration.AsSpan().ContainsAnyExcept((byte)0))
        {
            registration.CopyTo(_region.Modify(RegistrationAt(client), registration.Length));
        }
        _region.Modify<Record>(RecordAt(client, 0)).Session = ClientCounters.Marked(0, generation);
    }

    internal void NoteHeard(int client, long clockNanos) =>
        _region.Modify<Record>(RecordAt(client, 0)).HeardSeconds = (uint)(clockNanos / NanosPerSecond);

    internal long SilenceSecondsOf(int client, long clockNanos) =>
        (clockNanos / NanosPerSecond) - _region.Get<Record>(RecordAt(client, 0)).HeardSeconds;

    /// <summary>For the first state of a cluster that continues another's: agreed time must not go back.</summary>
    internal void ContinueFrom(BatchTime time)
    {
        ref Header header = ref _region.Modify<Header>(0);
        (header.LastTimeNanos, header.ClockNanos, header.ElapsedNanos) = (time.Logical, time.Clock, time.Elapsed);
        header.Version = _firstVersion;
    }

    public (ulong Session, ulong Timestamp, Digest ResultDigest) Last(int client, int slot)
    {
        ref readonly Record record = ref _region.Get<Record>(RecordAt(client, slot));
        return (record.Session, record.Timestamp, record.ResultDigest);
    }

    /// <summary>The result of the slot's last executed request.</summary>
    public ReadOnlySpan<byte> Result(int client, int slot)
    {
        long at = RecordAt(client, slot);
        int length = _region.Get<Record>(at).ResultBytes;
        return length <= InlineResultBytes
            ? _region.Read(at + RecordHeaderBytes, length)
            : _region.Read(OverflowAt(client, slot), length);
    }

    /// <summary>Records an executed request and its result.</summary>
    public void Store(int client, int slot, ulong session, ulong timestamp, in Digest resultDigest,
        ReadOnlySpan<byte> result)
    {
        long at = RecordAt(client, slot);
        ref Record record = ref _region.Modify<Record>(at);
        record.Session = session;
        record.Timestamp = timestamp;
        record.ResultBytes = result.Length;
        record.ResultDigest = resultDigest;
        Span<byte> target = result.Length <= InlineResultBytes
            ? _region.Modify(at + RecordHeaderBytes, result.Length)
            : _region.Modify(OverflowAt(client, slot), result.Length);
        result.CopyTo(target);
    }

    /// <summary>The <see cref="Verifier"/> after the slot's last executed request.</summary>
    internal long VerifierOf(int client, int slot) => _region.Get<long>(VerifierAt(client, slot));

    /// <summary>Adds a request, once its result is stored, to its session's verifier; from version 8 on.</summary>
    internal void AddToVerifier(int client, int slot, ulong session, ulong timestamp)
    {
        ref SessionVerifier latest = ref _region.Modify<SessionVerifier>(OverflowAt(client, 0) + Limits.MaxResultBytes);
        long verifier = 0;
        if (session >= latest.Session)
        {
            verifier = Verifier.After(session == latest.Session ? latest.Value : 0, slot, timestamp,
                Last(client, slot).ResultDigest);
            latest = new SessionVerifier(session, verifier);
        }
        _region.Modify<long>(VerifierAt(client, slot)) = verifier;
    }

    private long VerifierAt(int client, int slot) =>
        OverflowAt(client, (slot / VerifiersPerArea) + 1) - (((slot % VerifiersPerArea) + 1) * sizeof(long));

    /// <summary>The last area has verifiers only if it is the first too, and then just one.</summary>
    private long RegistrationAt(int client) =>
        OverflowAt(client, _slotsPerClient - 1) + Limits.MaxResultBytes + Unsafe.SizeOf<SessionVerifier>();

    private long RecordAt(int client, int slot) =>
        PagedState.PageBytes + ((((long)client * _slotsPerClient) + slot) * RecordBytes);

    private long OverflowAt(int client, int slot) =>
        _overflowStart + ((((long)client * _slotsPerClient) + slot) * OverflowBytes);
}

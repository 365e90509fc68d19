using System.Runtime.InteropServices;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// The library's own pages of the replicated state: agreed time, and for every slot of every client its last executed
/// request and the result (§2.3.3, §5.5). Under the Merkle root, so that exactly-once execution survives state transfer
/// and rollback (pitfalls 6 and 26).
///
/// Page 0 holds agreed time and version, the last recovery of each replica, what its disk can take, and the last change
/// of members; then one record of 512 bytes per slot, with short results inside; then one area of 64 KB per slot for
/// long results, which takes no space until used. No result reaches the end of an area: the ends of a client's first
/// two hold its verifiers.
/// </summary>
public sealed class ReplyTable
{
    private const int RecordBytes = 512;
    private const int RecordHeaderBytes = 56;
    private const int InlineResultBytes = RecordBytes - RecordHeaderBytes;
    private const int OverflowBytes = 64 * 1024;

    [StructLayout(LayoutKind.Sequential)]
    private struct Record
    {
        public ulong Session;
        public ulong Timestamp;
        public int ResultBytes;
        public int Reserved;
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
    }

    /// <summary>
    /// The last recovery of a replica (§4.3.2); part of the state, so that who fetches it knows too (pitfall 41).
    /// </summary>
    /// <param name="Counter">Of its recovery request; 0 when there was none.</param>
    /// <param name="Seq">n_R: the batch in which the request was executed.</param>
    /// <param name="Point">H: the checkpoint at which it is recovered.</param>
    /// <param name="TimeNanos">Agreed time of that batch.</param>
    [StructLayout(LayoutKind.Sequential)]
    public readonly record struct Recovery(ulong Counter, long Seq, long Point, long TimeNanos);

    /// <summary>What a replica said last of its host's disk.</summary>
    /// <param name="Counter">Of the request in which it did; 0 when it never did.</param>
    /// <param name="LimitBytes">So much of the service's state may be in use.</param>
    [StructLayout(LayoutKind.Sequential)]
    public readonly record struct Space(ulong Counter, long LimitBytes);

    /// <summary>The last change of the members that was executed.</summary>
    /// <param name="Number">0: there was none.</param>
    /// <param name="Seq">The batch in which it was.</param>
    /// <param name="Digest">Of the change.</param>
    [StructLayout(LayoutKind.Sequential)]
    public readonly record struct MemberState(long Number, long Seq, Digest Digest);

    /// <summary>The latest session of a client in which a request was executed, and its verifier.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private readonly record struct SessionVerifier(ulong Session, long Value);

    /// <summary>Verifiers of slots that fit behind a result, after a <see cref="SessionVerifier"/>.</summary>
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
    private readonly long _overflowStart;

    public ReplyTable(StateRegion region, ClusterConfig config)
    {
        _region = region;
        _clients = config.Clients.Count;
        _slotsPerClient = config.SlotsPerClient;
        _replicas = config.N;
        _overflowStart = OverflowStart(config);
        BfsAssert.That(region.SizeBytes >= SizeFor(config));
    }

    /// <summary>Bytes of state that the table takes, whole pages.</summary>
    public static long SizeFor(ClusterConfig config) =>
        OverflowStart(config) + ((long)config.Clients.Count * config.SlotsPerClient * OverflowBytes);

    private static long OverflowStart(ClusterConfig config)
    {
        long end = PagedState.PageBytes + ((long)config.Clients.Count * config.SlotsPerClient * RecordBytes);
        return (end + PagedState.PageBytes - 1) / PagedState.PageBytes * PagedState.PageBytes;
    }

    /// <summary>Agreed time of the last executed batch, nanoseconds.</summary>
    public long LastTimeNanos
    {
        get => _region.Get<Header>(0).LastTimeNanos;
        set => _region.Modify<Header>(0).LastTimeNanos = value;
    }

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

    /// <summary>A batch begins, with the time that was proposed for it.</summary>
    internal BatchTime AdvanceTime(long proposedNanos, ClusterConfig config)
    {
        BatchTime time = Time.Next(proposedNanos, (int)Version, config);
        ref Header header = ref _region.Modify<Header>(0);
        header.LastTimeNanos = time.Logical;
        if (Version >= 8)
        {
            (header.ClockNanos, header.ElapsedNanos) = (time.Clock, time.Elapsed);
        }
        return time;
    }

    /// <summary>The version that the replicas use from the next batch on; zero at first.</summary>
    public long Version
    {
        get => _region.Get<Header>(0).Version;
        set => _region.Modify<Header>(0).Version = value;
    }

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

    /// <summary>Another replica takes the place of this one, and counts its requests anew.</summary>
    public void ForgetRequestsOf(ReplicaId replica)
    {
        StoreRecovery(replica, LastRecovery(replica) with { Counter = 0 });
        StoreSpace(replica, default);
    }

    /// <summary>
    /// How much of the service's state may be in use: the (f+1)-th smallest of what the replicas said, so that one of
    /// those with so little room is correct; null if more than 2f of them never said anything.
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
            long limit = limits[(_replicas - 1) / 3];
            return limit == long.MaxValue ? null : limit;
        }
    }

    /// <summary>
    /// How a request compares with the slot's last executed one: negative if it is older, zero if it is that one,
    /// positive if it is new. A new session starts over (pitfall 3), and begins in slot 0: what was asked for in an
    /// earlier one and kept back is old in all slots.
    /// </summary>
    public int Compare(int client, int slot, ulong session, ulong timestamp)
    {
        if (client >= _clients)
        {
            // Its requests have rising counters, and one follows the other.
            var replica = new ReplicaId(client - _clients);
            return timestamp.CompareTo(Math.Max(LastRecovery(replica).Counter, SpaceOf(replica).Counter));
        }
        ref readonly Record record = ref _region.Get<Record>(RecordAt(client, slot));
        int bySession = session < _region.Get<Record>(RecordAt(client, 0)).Session
            ? -1 : session.CompareTo(record.Session);
        return bySession != 0 ? bySession : timestamp.CompareTo(record.Timestamp);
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
        Span<byte> place = result.Length <= InlineResultBytes
            ? _region.Modify(at + RecordHeaderBytes, result.Length)
            : _region.Modify(OverflowAt(client, slot), result.Length);
        result.CopyTo(place);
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

    private long RecordAt(int client, int slot) =>
        PagedState.PageBytes + ((((long)client * _slotsPerClient) + slot) * RecordBytes);

    private long OverflowAt(int client, int slot) =>
        _overflowStart + ((((long)client * _slotsPerClient) + slot) * OverflowBytes);
}

using BfsCore.Replication;

namespace BfsTests.Replication;

/// <summary>The processor, the disk and the saves of one replica of a <see cref="WritingCluster"/>.</summary>
internal sealed class WritingMachine
{
    /// <summary>The paced requests that the transport queues for one peer; it drops any more.</summary>
    private const int QueuedUnits = 32;

    // As in the host: what may be unsaved during a save before paced requests wait, and before checkpoints do.
    private const int PacedUnsavedUnits = 256;
    private const int MaxUnsavedUnits = 512;

    private const long FlushMicros = 2_000;

    private readonly InMemoryCluster _cluster;
    private readonly Queue<(int From, byte[] Bytes)> _incoming = new();
    private readonly Queue<(long DoneMicros, Action End)> _syncs = new();
    private long _nextMicros;
    private long _diskFreeMicros;
    private long _savesUntilMicros;
    private int _dirtyUnits;
    private int _unsavedUnits;

    public WritingMachine(InMemoryCluster cluster, Replica replica)
    {
        _cluster = cluster;
        replica.CreditUnitBytes = WritingCluster.Unit;
        replica.HoldsCheckpointsBack = () => IsSaving && _unsavedUnits > MaxUnsavedUnits;
        replica.UnsavedRoomBytes = () =>
            IsSaving ? (long)(PacedUnsavedUnits - _unsavedUnits) * WritingCluster.Unit : long.MaxValue;
        cluster.Logs[replica.Id.Value].SyncWanted = Sync;
    }

    /// <summary>What a paced request costs, also as a duplicate.</summary>
    public long ProcessorMicros { get; set; } = 10_000;
    public long DiskMicros { get; set; } = 2_000;

    /// <summary>Paced requests that were received, and that did not fit the queue.</summary>
    public int Received { get; private set; }
    public int Dropped { get; private set; }

    private long Now => _cluster.NowMicros;

    private bool IsSaving => Now < _savesUntilMicros;

    public void BeginSave(long micros, int unsavedUnits) =>
        (_savesUntilMicros, _unsavedUnits) = (Now + micros, unsavedUnits);

    /// <summary>No data is received for a while.</summary>
    public void Stall(long micros) => _nextMicros = Math.Max(_nextMicros, Now) + micros;

    public void Enqueue(int from, byte[] bytes)
    {
        if (_incoming.Count == QueuedUnits)
        {
            Dropped++;
            return;
        }
        if (_incoming.Count == 0)
        {
            _nextMicros = Math.Max(_nextMicros, Now);
        }
        _incoming.Enqueue((from, bytes));
    }

    /// <summary>Ends the syncs that are done, and returns the next message that has been received.</summary>
    public (int From, byte[] Bytes)? Advance()
    {
        while (_syncs.TryPeek(out (long DoneMicros, Action End) sync) && sync.DoneMicros <= Now)
        {
            _syncs.Dequeue().End();
        }
        if (_incoming.Count == 0 || _nextMicros + ProcessorMicros > Now)
        {
            return null;
        }
        _nextMicros += ProcessorMicros;
        (Received, _dirtyUnits, _unsavedUnits) = (Received + 1, _dirtyUnits + 1, _unsavedUnits + 1);
        return _incoming.Dequeue();
    }

    private void Sync(Action end)
    {
        _diskFreeMicros = Math.Max(_diskFreeMicros, Now) + FlushMicros + (_dirtyUnits * DiskMicros);
        _dirtyUnits = 0;
        _syncs.Enqueue((_diskFreeMicros, end));
    }
}

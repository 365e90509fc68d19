using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using Microsoft.Extensions.Logging;

namespace BfsReplica.ChunkStore;

internal enum WriteResult
{
    Durable,

    /// <summary>The fragment does not match its label.</summary>
    Corrupt,

    /// <summary>The slot is occupied, or the disk is full or failing.</summary>
    Refused,
}

/// <summary>
/// Verifies and writes fragments in the background. All fragments that are written during one sync share the next.
///
/// Invariant: a fragment is listed in the index and reported as durable only after it has matched its digest and has
/// been synced. It is not reported as durable if a loss (<see cref="NoteLoss"/>) was noted since its write began.
/// </summary>
/// <param name="freeBytes">This replica's share of the disk's free space. Called on any thread.</param>
internal sealed class FragmentWriter(ChunkPort port, IAgreedSlots slots, FragmentFiles files, FragmentIndex index,
    Func<long> freeBytes, ILogger logger)
{
    /// <summary>Leave this much free for the image and the log, without which the replica would stop.</summary>
    private const long MinFreeBytes = 16 << 20;

    private const long WarningMicros = 60_000_000;

    private List<Written> _unsynced = [];
    private bool _isSyncing;
    private long? _warnedMicros;

    /// <summary>Counts the events that may have lost unsynced writes. A write that overlaps one fails.</summary>
    private long _losses;

    /// <param name="Losses">The count of losses when the write began.</param>
    private readonly record struct Written(ChunkId Chunk, long ReservedNanos, long Losses, Action<WriteResult> Ended);

    /// <summary>Called for each slot whose fragment is now durable and listed in the index.</summary>
    public Action<uint>? Listed { get; set; }

    /// <summary>
    /// Called for each slot whose write or sync failed: it may hold a fragment that the index does not list.
    /// </summary>
    public Action<uint>? Failed { get; set; }

    /// <summary>
    /// Stores this replica's fragment, which has a valid label and the right length, and releases it.
    /// </summary>
    /// <param name="state">The current state of the fragment's slot.</param>
    public void Write(ChunkMessage fragment, SlotState state, Action<WriteResult> ended)
    {
        (ChunkId chunk, long savedNanos) = (fragment.Chunk, slots.SavedNanos);
        var written = new Written(chunk, state.ReservedNanos, _losses, ended);
        WriteResult result = WriteResult.Refused;
        Run(() =>
        {
            int own = chunk.Shape.FragmentAt(port.Keys.Self, chunk.Slot, port.Replicas);
            if (FragmentCoding.Hash(fragment) != fragment.DigestOf(own))
            {
                result = WriteResult.Corrupt;
            }
            else if (freeBytes() >= MinFreeBytes && files.TryWrite(fragment, state, savedNanos))
            {
                result = WriteResult.Durable;
            }
        }, isDone =>
        {
            fragment.Release();
            if (!isDone)
            {
                Failed?.Invoke(chunk.Slot);
            }
            if (result == WriteResult.Durable)
            {
                Commit(written);
            }
            else
            {
                ended(result);
            }
        });
    }

    /// <summary>Stores an attached chunk's fragment again, if its slot has it intact.</summary>
    /// <param name="lacked">Called instead of <paramref name="ended"/> if the slot has no intact fragment.</param>
    public void Rewrite(SlotState state, Action<WriteResult> ended, Action lacked)
    {
        var written = new Written(state.Chunk, state.ReservedNanos, _losses, ended);
        bool isWritten = false;
        Run(() => isWritten = files.TryRewrite(state.Chunk, port.Keys.Self), _ =>
        {
            if (isWritten)
            {
                Commit(written);
            }
            else
            {
                lacked();
            }
        });
    }

    /// <summary>Fails all writes that are in progress or not yet synced, because their data may be lost.</summary>
    public void NoteLoss() => _losses++;

    /// <summary>Runs work on the files in the background, and logs its failure.</summary>
    /// <param name="ended">Gets true if the work succeeded.</param>
    public void Run(Action work, Action<bool> ended)
    {
        Exception? failure = null;
        port.Host.Run(() =>
        {
            try
            {
                work();
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or ObjectDisposedException)
            {
                failure = e;
            }
        }, () =>
        {
            if (failure is not null && !(port.Host.NowMicros - _warnedMicros < WarningMicros))
            {
                _warnedMicros = port.Host.NowMicros;
                logger.LogError("cannot use the chunk store: {Message}; check the disk", failure.Message);
            }
            ended(failure is null);
        });
    }

    /// <summary>Syncs a fragment that was written, and then lists it.</summary>
    private void Commit(Written written)
    {
        _unsynced.Add(written);
        SyncIfDue();
    }

    private void SyncIfDue()
    {
        if (_isSyncing || _unsynced.Count == 0)
        {
            return;
        }
        List<Written> group = _unsynced;
        (_unsynced, _isSyncing) = ([], true);
        Written[] valid = [.. group.Where(one => one.Losses == _losses)];
        Run(() =>
        {
            files.Sync(group.Select(one => one.Chunk));
            foreach ((ChunkId chunk, long reservedNanos, _, _) in valid)
            {
                index.Set(chunk.DataFragments, chunk.Slot, IndexEntry.Of(reservedNanos, chunk));
            }
        }, isSynced =>
        {
            _isSyncing = false;
            if (!isSynced)
            {
                // Linux reports a failed writeback only once, and it may also concern writes made during this sync.
                NoteLoss();
            }
            SyncIfDue();
            foreach (Written one in group)
            {
                bool isDurable = one.Losses == _losses;
                (isDurable ? Listed : Failed)?.Invoke(one.Chunk.Slot);
                one.Ended(isDurable ? WriteResult.Durable : WriteResult.Refused);
            }
        });
    }
}

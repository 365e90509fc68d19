using BfsCore.Messages;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Chunks.Reading;

namespace BfsReplica.ChunkStore;

/// <summary>
/// Rebuilds the fragments that <see cref="SlotSurvey"/> finds missing. For each, it first tries to rewrite an intact
/// copy from its own disk. Otherwise it fetches the fragment, or k others to decode it from, or as a last resort a
/// seed. A group with failures is retried after a backoff.
///
/// Invariants:
/// - One group of slots is repaired at a time, with at most <see cref="MaxInFlight"/> slots in flight. Each slot's
///   repair ends with exactly one call of <see cref="End"/>.
/// - A fetched fragment is stored only if the slot still has the same chunk, and the fragment matches its digest in the
///   label.
/// - A chunk that its writer coded or described inconsistently is marked in the index, so that it is not tried again.
/// </summary>
internal sealed class FragmentRepair(ChunkPort port, IAgreedSlots slots, FragmentIndex index, FragmentWriter writer,
    SlotSurvey survey, ChunkFetcher fetcher)
{
    private const int MaxInFlight = 8;

    private const int MaxFailuresInRow = 4 * MaxInFlight;

    /// <summary>
    /// How long a fragment must be missing before repair begins. That of a new chunk is usually still in transit.
    /// </summary>
    private const long DelayMicros = 900_000;

    private const long FirstRetryMicros = 2_000_000;

    /// <summary>
    /// The longest backoffs. Transient failures get the short one, because replicas and disks come back. Lost chunks
    /// get the long one, because they were probably never stored.
    /// </summary>
    private const long MaxRetryMicros = 30_000_000, MaxRetryOfLostMicros = 3_600_000_000;

    /// <summary>Send STARTED this many times, once a second, because peers may lack our session key at first.</summary>
    private const int Announcements = 5;

    private readonly SortedDictionary<uint, Failure> _failures = [];
    private readonly Queue<uint> _waiting = new();
    private uint? _group;
    private uint _lastGroup;
    private int _inFlight;
    private int _failuresInRow;
    private Failure _present;
    private long _nextStartMicros;
    private int _announced;

    /// <summary>The failures of one attempt to repair a group, and when to retry.</summary>
    /// <param name="LostBytes">The size of the chunks that too few replicas have.</param>
    /// <param name="IsTransient">Other replicas did not answer, or this replica could not write.</param>
    /// <param name="ResumeSlot">The slot at which the attempt gave up. The next attempt begins there.</param>
    private readonly record struct Failure(int Chunks, long LostBytes, bool IsTransient, long BackoffMicros = 0,
        long RetryMicros = 0, uint ResumeSlot = 0);

    /// <summary>The size of the chunks whose fragments were rebuilt since the process started.</summary>
    public long RepairedBytes { get; private set; }

    /// <summary>The size of a group's chunks that too few replicas had at the last attempt.</summary>
    public long LostBytesOf(uint group) => Math.Min(_failures.GetValueOrDefault(group).LostBytes,
        survey.Shortfalls.GetValueOrDefault(group).Bytes);

    /// <summary>
    /// Retries lost chunks sooner, because the peer may have their fragments. The backoff never falls below
    /// <see cref="MaxRetryMicros"/>, however often a peer sends STARTED.
    /// </summary>
    public void OnPeerStarted()
    {
        foreach ((uint group, Failure failure) in _failures.Where(one => one.Value.BackoffMicros > MaxRetryMicros)
            .ToArray())
        {
            long retryMicros = failure.RetryMicros - failure.BackoffMicros + MaxRetryMicros;
            _failures[group] = failure with { BackoffMicros = MaxRetryMicros, RetryMicros = retryMicros };
        }
    }

    public void OnSecond()
    {
        if (_announced < Announcements && survey.IsComplete && survey.Totals.Bytes > 0)
        {
            _announced++;
            foreach (int replica in port.In(port.All & ~ChunkPort.BitOf(port.Keys.Self)))
            {
                port.Send(replica, new ChunkHeader { Tag = ChunkTag.Started });
            }
        }
        if (_group is null)
        {
            BeginGroup();
        }
    }

    private void BeginGroup()
    {
        foreach (uint whole in _failures.Keys.Where(group => !survey.Shortfalls.ContainsKey(group)).ToArray())
        {
            _failures.Remove(whole);
        }
        // Groups take turns, so that one with a busy writer starves no other.
        _group = survey.Shortfalls.Where(group => IsDue(group.Key, group.Value)).Select(group => (uint?)group.Key)
            .MinBy(group => unchecked(group - _lastGroup - 1));
        if (_group is not { } next)
        {
            return;
        }
        (_lastGroup, _present, _failuresInRow) = (next, default, 0);
        survey.Examine(next, missing =>
        {
            if (missing is null)
            {
                _group = null;
                return;
            }
            uint first = _failures.GetValueOrDefault(next).ResumeSlot;
            foreach (uint slot in missing.OrderBy(slot => unchecked(slot - first)))
            {
                _waiting.Enqueue(slot);
            }
            Advance();
        });
    }

    private bool IsDue(uint group, Shortfall shortfall) => port.Host.NowMicros - shortfall.SinceMicros >= DelayMicros
        && (!_failures.TryGetValue(group, out Failure failure) || shortfall.Chunks != failure.Chunks
            || port.Host.NowMicros >= failure.RetryMicros);

    private void Advance()
    {
        if (_failuresInRow >= MaxFailuresInRow && _waiting.TryPeek(out uint resume))
        {
            // Give up on the remaining slots: they would probably fail in the same way, each after its timeouts.
            _present = _present with { Chunks = _present.Chunks + _waiting.Count, ResumeSlot = resume };
            _waiting.Clear();
        }
        while (_inFlight < MaxInFlight && _waiting.TryDequeue(out uint slot))
        {
            _inFlight++;
            port.Host.After(NextPauseMicros(), () => Repair(slot));
        }
        if (_inFlight == 0)
        {
            EndGroup(_group!.Value);
        }
    }

    /// <summary>Paces repairs to transferMegabytesPerSecond, counting each as a chunk of full size.</summary>
    private long NextPauseMicros()
    {
        int megabytes = slots.Settings.TransferMegabytesPerSecond;
        long start = Math.Max(_nextStartMicros, port.Host.NowMicros);
        _nextStartMicros = start + (megabytes == 0 ? 0 : ChunkId.MaxBytes / megabytes);
        return Math.Max(0, start - port.Host.NowMicros);
    }

    private void EndGroup(uint group)
    {
        _failures.Remove(group, out Failure before);
        if (_present.Chunks > 0)
        {
            // An early attempt, made because the number of missing chunks changed, does not double the backoff.
            int factor = port.Host.NowMicros >= before.RetryMicros ? 2 : 1;
            long backoff = Math.Clamp(factor * before.BackoffMicros, FirstRetryMicros,
                _present.IsTransient ? MaxRetryMicros : MaxRetryOfLostMicros);
            _failures[group] = _present with { BackoffMicros = backoff, RetryMicros = port.Host.NowMicros + backoff };
        }
        survey.Examine(group, missing =>
        {
            // Go on at once only if the group is complete. Otherwise wait, so that new chunks have time to arrive.
            _group = null;
            if (missing?.Count == 0)
            {
                BeginGroup();
            }
        });
    }

    private void Repair(uint slot)
    {
        if (slots.Read(slot, 1)?[0] is not { Use: SlotUse.Attached } state)
        {
            End();
            return;
        }
        writer.Rewrite(state, EndWrite,
            lacked: () => Fetch(state, state.Chunk.Shape.FragmentAt(port.Keys.Self, slot, port.Replicas)));
    }

    private void Fetch(SlotState state, int own) => fetcher.FetchFragment(state.Chunk, own, (status, data) =>
    {
        if (status is FetchStatus.Missing or FetchStatus.Unreachable && state.Chunk.DataFragments > 1
            && slots.Settings.Origin is not null)
        {
            fetcher.FetchSeed(state.Chunk, own, (ofSeed, seed) =>
                OnFetched(state, ofSeed == FetchStatus.Missing ? status : ofSeed, seed?[own], seed));
        }
        else
        {
            OnFetched(state, status, data?[own], data);
        }
    });

    private void OnFetched(SlotState before, FetchStatus status, ChunkMessage? own, ChunkData? data)
    {
        ChunkId chunk = before.Chunk;
        SlotState? now = slots.Read(chunk.Slot, 1)?[0];
        if (now is not { } state || state.Chunk != chunk)
        {
            End();
        }
        else if (status == FetchStatus.Inconsistent
            || (own is { } other && other.Label.ReservedNanos != state.ReservedNanos))
        {
            writer.Run(() => index.Set(chunk.DataFragments, chunk.Slot, IndexEntry.Of(state).AsInconsistent()),
                isListed => EndWrite(isListed ? WriteResult.Durable : WriteResult.Refused));
        }
        else if (own is { } fetched)
        {
            Store(fetched, state);
        }
        else
        {
            bool isLost = status == FetchStatus.Missing;
            Fail(isTransient: !isLost, lostBytes: isLost ? chunk.Bytes : 0);
        }
        data?.Release();
    }

    private void Store(ChunkMessage fetched, SlotState state)
    {
        ChunkMessage fragment = ChunkMessage.WithHead(fetched.Head, state.Chunk.Shape.FragmentBytes);
        fetched.Body[..fragment.Body.Length].CopyTo(fragment.Body);
        fragment.Header = ChunkHeader.Of(ChunkTag.Store, state.Chunk);
        writer.Write(fragment, state, result =>
        {
            if (result == WriteResult.Durable)
            {
                RepairedBytes += state.Chunk.Bytes;
            }
            EndWrite(result);
        });
    }

    private void EndWrite(WriteResult result)
    {
        if (result == WriteResult.Durable)
        {
            _failuresInRow = 0;
            End();
            return;
        }
        // An earlier fragment may occupy the slot until the next save.
        slots.SaveSoon();
        Fail(isTransient: true, lostBytes: 0);
    }

    private void Fail(bool isTransient, long lostBytes)
    {
        _present = new(_present.Chunks + 1, _present.LostBytes + lostBytes, _present.IsTransient || isTransient,
            ResumeSlot: _present.ResumeSlot);
        if (isTransient)
        {
            _failuresInRow++;
        }
        End();
    }

    private void End()
    {
        _inFlight--;
        Advance();
    }
}

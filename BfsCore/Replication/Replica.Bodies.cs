using System.Numerics;
using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Large requests, which clients send to all replicas and the pre-prepare only names (§5.1.5). A client that sends them
/// to the primary alone would have every batch wait until backups ask for them.
/// </summary>
public sealed partial class Replica
{
    /// <summary>The client's own datagram may be on its way: so long after the pre-prepare a backup asks.</summary>
    private const long BodyMicros = 1_000;

    /// <summary>The same where nobody waits for this backup.</summary>
    private const long LateBodyMicros = 64_000;

    /// <summary>And no longer than until one part in so many of the log has gone by.</summary>
    private const int LateBodyPart = 8;

    private readonly LinkSurvey? _links;
    private long _bodiesDeadlineMicros = long.MaxValue;

    /// <summary>When the primary may order the next large request that others may not have yet.</summary>
    private long _orderableMicros = long.MaxValue;

    /// <summary>
    /// As the primary: whether there is something to order. What had to wait goes with other requests, as a batch of
    /// its own would cost everybody, and alone when none comes.
    /// </summary>
    private bool HasOrderable(RequestQueue queue)
    {
        for (StoredRequest? request = queue.FirstUnordered; request is not null; request = request.Next)
        {
            if (request.Ordered)
            {
                continue;
            }
            long due = request.OrderableMicros == 0 ? 0 : request.OrderableMicros + BodyMicros;
            if (due <= _now.MonotonicMicros)
            {
                return true;
            }
            _orderableMicros = Math.Min(_orderableMicros, due);
        }
        return false;
    }

    /// <summary>As a backup: a batch names a request that is not here.</summary>
    private void AskForBodies(LogEntry entry)
    {
        if (entry.HasPrePrepare && !entry.Complete)
        {
            entry.LackingSinceMicros = _now.MonotonicMicros;
            _bodiesDeadlineMicros = Math.Min(_bodiesDeadlineMicros, _now.MonotonicMicros + BodyMicros);
        }
    }

    private bool MayStillCome(LogEntry entry) => OthersGoOnWithout(entry) || MayBeQueued(entry);

    /// <summary>This replica's link is full: the client's copy waits there, and a second one would too.</summary>
    private bool MayBeQueued(LogEntry entry) => _links is { AreQueueing: true }
        && _now.MonotonicMicros < entry.LackingSinceMicros + (_config.ViewChangeTimeoutMillis * 1000L);

    /// <summary>
    /// The others go on without this replica, to which the way is slower: the client's own copies still come. It must
    /// not fall so far behind that it has to fetch the state.
    /// </summary>
    private bool OthersGoOnWithout(LogEntry entry) => OthersPrepared(entry) >= PreparesNeeded(entry)
        && _now.MonotonicMicros < entry.LackingSinceMicros + LateBodyMicros
        && _log.Find(entry.Seq + (_config.LogSize / LateBodyPart)) is not { HasPrePrepare: true };

    private void RunBodies()
    {
        if (_now.MonotonicMicros < _bodiesDeadlineMicros)
        {
            return;
        }
        _bodiesDeadlineMicros = long.MaxValue;
        for (SeqNum seq = LastCommitted.Next; seq <= HighWaterMark && _incompleteBatches > 0; seq = seq.Next)
        {
            if (_log.Find(seq) is not { HasPrePrepare: true, Complete: false } entry || entry.View != _view
                || !_viewActive)
            {
                continue;
            }
            if (!MayStillCome(entry))
            {
                // The primary has it; when it does not answer, the next status asks all.
                _outbox.SendAgain(_view.Primary(_n), WriteStatus(), StatusActive.HeaderBytes);
                return;
            }
            _bodiesDeadlineMicros = _now.MonotonicMicros + BodyMicros;
        }
    }

    /// <summary>
    /// As the primary: a backup lacks a request. If f+1 do, one of them is correct: from now on the client's requests
    /// are ordered later, and at last passed on first.
    /// </summary>
    private void NoteMissing(SeqNum after, in Digest request, ReplicaId by)
    {
        for (SeqNum seq = after.Next; seq <= _lastIssued; seq = seq.Next)
        {
            if (_log.Find(seq) is not { PrePrepared: true } entry || entry.View != _view)
            {
                continue;
            }
            for (int i = 0; i < entry.ItemCount; i++)
            {
                ref BatchItem item = ref entry.Items[i];
                if (item.Digest != request || item.Body is not { } body || IsReplica(item.ClientIndex))
                {
                    continue;
                }
                item.MissedBy |= 1UL << by.Value;
                if (BitOperations.PopCount(item.MissedBy) >= _config.WeakQuorum)
                {
                    _standing[item.ClientIndex].BeLate(body.ArrivedMicros, _now.MonotonicMicros);
                }
            }
        }
    }
}

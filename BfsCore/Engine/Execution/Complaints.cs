using BfsCore.Engine.Core;
using BfsCore.Engine.Flow;
using BfsCore.Engine.Ordering;
using BfsCore.Engine.Requests;
using BfsCore.Messages;

namespace BfsCore.Engine.Execution;

/// <summary>
/// Measures the primary's share of a retransmitted request's latency, for <see cref="PrimaryWatch"/> (pitfall 9). Other
/// batches may keep the window or the log full meanwhile. That explains a wait only until one of them passes the
/// request over: it has room, or it has a later request and none of this client. A request is known to be later if its
/// slot was already served during the wait. Batches do not explain the pauses between them either.
/// </summary>
internal sealed class Complaints(ReplicaCore core, PendingRequests pending, Proposer proposer, Credits credits)
{
    // When each slot's last request was proposed, and the last batch with a request of each client.
    private readonly long[] _proposedMicros = new long[core.Config.RequesterCount * core.Config.SlotsPerClient];
    private readonly SeqNum[] _servedIn = new SeqNum[core.Config.RequesterCount];

    // The batch that executes has a request, or a bulk request, that reached the primary after this time.
    private long _latestMicros;
    private long _latestBulkMicros;

    /// <summary>Before this number a correct primary may have no room for another bulk request.</summary>
    private SeqNum _bulkFrom;

    /// <summary>When the previous batch executed. A pause lasts from then until the next is ready for a vote.</summary>
    private long _executedMicros;

    public void OnRequestExecuted(LogEntry entry, int requester, in Request request)
    {
        ref long proposed = ref _proposedMicros[core.PlaceOf(requester, request.Slot)];
        _latestMicros = Math.Max(_latestMicros, proposed);
        if (request.IsBulk)
        {
            _latestBulkMicros = Math.Max(_latestBulkMicros, proposed);
            _bulkFrom = entry.Seq + BatchSpacing.MaxNumbers;
        }
        (proposed, _servedIn[requester]) = (entry.PrePreparedMicros, entry.Seq);
    }

    public void OnBatchExecuted(LogEntry entry)
    {
        // A batch that was learned from others has no time of proposal.
        if (pending.AnySigned && entry.PrePreparedMicros != 0)
        {
            NoteWaits(entry);
        }
        _latestMicros = _latestBulkMicros = 0;
        _executedMicros = core.NowMicros;
    }

    private void NoteWaits(LogEntry entry)
    {
        bool hasRoom = !proposer.IsFull(entry);
        long idleFrom = Math.Max(_executedMicros, core.Timeouts.LogOpenedMicros);
        long incomplete = entry.MissingSinceMicros == 0 ? 0 : entry.PrePreparedMicros - entry.MissingSinceMicros;
        for (StoredRequest? request = pending.FirstSigned; request is not null; request = pending.NextSigned(request))
        {
            if (request.IsFromSuspect)
            {
                continue;
            }
            long since = request.Age.SinceMicros;
            if (since < PassesOverUntil(entry, request, hasRoom))
            {
                request.Age.PassedOverMicros ??= entry.PrePreparedMicros;
            }
            long pause = Math.Max(0, entry.PrePreparedMicros - Math.Max(idleFrom, since));
            request.Age.IdleMicros += pause;
            request.Age.IncompleteMicros += Math.Min(pause, incomplete);
            if (!LackedCredit(request))
            {
                core.Timeouts.Watch.StillWaits(request.ClientIndex, core.NowMicros, BlamedMicros(entry, request.Age));
            }
        }
    }

    /// <summary>The primary's part of a wait, up to its proposal of a batch: the votes are the backups' part.</summary>
    private long BlamedMicros(LogEntry entry, in RequestAge age)
    {
        long passedOver = entry.PrePreparedMicros - (age.PassedOverMicros ?? entry.PrePreparedMicros);
        return Math.Max(passedOver, IfDominant(age.IdleMicros, age));
    }

    /// <summary>Pauses count only if they dominate a wait, because the network puts one before each batch.</summary>
    private long IfDominant(long pauseMicros, in RequestAge age)
    {
        long busy = core.NowMicros - age.SinceMicros - pauseMicros;
        return pauseMicros > 2 * busy ? pauseMicros : 0;
    }

    private bool LackedCredit(StoredRequest request) => PacedTraffic.IsPaced(request) && credits.WasQuorumShort;

    /// <summary>
    /// A retransmission counts against the primary if the request spent most of its time waiting for a proposal that
    /// the window, the log and the credits allowed: its own, or those of the batches before it.
    /// </summary>
    public void OnRetransmissionExecuted(LogEntry entry, StoredRequest request)
    {
        long proposed = WasWithheld(entry) ? core.NowMicros : entry.PrePreparedMicros;
        long waited = proposed - ProposableMicros(entry, request);
        bool dominates = waited > 2 * (core.NowMicros - proposed);
        // Any client can keep a batch incomplete for a short time, by sending its request late to the backups.
        long paused = IfDominant(request.Age.IdleMicros - request.Age.IncompleteMicros, request.Age);
        long blamed = Math.Max(dominates ? waited : 0, paused);
        if (blamed > 0 && !LackedCredit(request))
        {
            core.Timeouts.Watch.Complained(request.ClientIndex, core.NowMicros, blamed);
        }
    }

    /// <summary>
    /// Other backups have voted for a batch that the primary did not propose to this one. The primary can then delay
    /// the client by its own COMMIT or reply, and only this backup can tell.
    /// </summary>
    private bool WasWithheld(LogEntry entry) => core.EntryInView(entry.Seq) is { } own && own != entry
        && own.Prepares.Count(entry.Digest) > 0 && !(own.HasPrePrepare && own.Digest == entry.Digest);

    /// <summary>The batch has passed over a request like this one that was waiting before the returned time.</summary>
    private long PassesOverUntil(LogEntry entry, StoredRequest request, bool hasRoom)
    {
        bool isSpaced = request.IsBulk && entry.Seq < _bulkFrom;
        if (hasRoom && !isSpaced)
        {
            return entry.PrePreparedMicros;
        }
        if (_servedIn[request.ClientIndex] == entry.Seq)
        {
            return 0;
        }
        return isSpaced ? _latestBulkMicros : _latestMicros;
    }

    /// <summary>When the primary could first have proposed the request.</summary>
    private long ProposableMicros(LogEntry entry, StoredRequest request)
    {
        if (request.Age.PassedOverMicros is { } passedOver)
        {
            return passedOver;
        }
        long windowOpened = core.Log.Find(entry.Seq - core.Settings.WindowSize)?.ExecutedMicros ?? 0;
        return Math.Max(request.ArrivedMicros, Math.Max(windowOpened, core.Timeouts.LogOpenedMicros));
    }
}

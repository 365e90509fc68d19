using BfsCore.Messages;

namespace BfsCore.Replication;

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

    /// <summary>When the previous batch executed. From then until the next proposal, no batch was in flight.</summary>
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
            request.Age.IdleMicros += Math.Max(0, entry.PrePreparedMicros - Math.Max(idleFrom, since));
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
        return Math.Max(passedOver, BlamedPauseMicros(age));
    }

    /// <summary>Pauses count only if they dominate a wait, because the network puts one before each batch.</summary>
    private long BlamedPauseMicros(in RequestAge age)
    {
        long busy = core.NowMicros - age.SinceMicros - age.IdleMicros;
        return age.IdleMicros > 2 * busy ? age.IdleMicros : 0;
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
        long blamed = Math.Max(dominates ? waited : 0, BlamedPauseMicros(request.Age));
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

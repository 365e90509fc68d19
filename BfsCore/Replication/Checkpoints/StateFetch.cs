using System.Numerics;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// Fetches a checkpoint's state (§5.3.2) in parallel from all replicas that announced it. Every answer is verified
/// against a known digest, so its sender need not be trusted.
/// </summary>
internal sealed class StateFetch(ReplicaCore core, PagedState pages, StateMachine machine, CheckpointVotes votes)
{
    /// <summary>The timeout of a FETCH; doubled at each retry.</summary>
    private const long FetchTimeoutMicros = 50_000;

    /// <summary>On a slow link the timeout is this many transfer times of a large message, up to a bound.</summary>
    private const int TimeoutTransfers = 3;
    private const long MaxTimeoutMicros = 5_000_000;

    /// <summary>The maximum window on a slow link, so that all of it arrives before it counts as overtaken.</summary>
    private const int SlowWindowPages = 120;

    /// <summary>An answer that others have overtaken for this many timeouts counts as lost.</summary>
    private const int OvertakenTimeouts = 4;

    /// <summary>
    /// After this many timeouts without a valid answer, the checkpoint is presumed discarded, and a later one is
    /// fetched.
    /// </summary>
    private const int StalledTimeouts = 3;

    /// <summary>After this many, possibly no replica has it any more.</summary>
    private const int GiveUpTimeouts = 60;

    private readonly FetchSources _sources = new(core.N);
    private readonly long[] _answeredMicros = new long[core.N];
    private StateTransfer? _transfer;
    private long _startMicros;
    private long _lastFetchedMicros;
    private ulong _holders;
    private long _timeoutMicros = FetchTimeoutMicros;

    /// <summary>When <see cref="Tick"/> is next due.</summary>
    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>The checkpoint that is being fetched; zero when none is.</summary>
    public SeqNum Checkpoint => _transfer?.Checkpoint ?? default;

    /// <summary>
    /// Whether to fetch the given checkpoint instead of the current target: it is later, or the transfer has stalled.
    /// Then any checkpoint that others have will do, since a power failure may have destroyed the target.
    /// </summary>
    public bool IsOvertakenBy(SeqNum checkpoint, in Digest digest) => _transfer is null
        || checkpoint > _transfer.Checkpoint || (checkpoint == _transfer.Checkpoint && digest != _transfer.Root)
        || (checkpoint < _transfer.Checkpoint && IsStalled);

    /// <summary>Pages that were fetched so far.</summary>
    public long Pages => _transfer?.PagesInstalled ?? 0;

    /// <summary>Pages that are known to differ and have not arrived yet.</summary>
    public long PagesMissing => _transfer?.PagesMissing ?? 0;

    /// <summary>Partitions that have not been compared yet; more pages may be missing there.</summary>
    public long PartitionsUnknown => _transfer?.PartitionsUnknown ?? 0;

    /// <summary>No valid answer has arrived for a while: the sources may have discarded the checkpoint.</summary>
    public bool IsStalled => _transfer is not null && core.NowMicros >= DeadlineMicros
        && core.NowMicros - _lastFetchedMicros >= StalledTimeouts * _timeoutMicros;

    /// <summary>No valid answer has arrived for so long that the previous state may be the only one left.</summary>
    public bool ShouldGiveUp =>
        _transfer is not null && core.NowMicros - _lastFetchedMicros >= GiveUpTimeouts * _timeoutMicros;

    /// <summary>Cancels the transfer, in order to return to the previous state.</summary>
    public void Abandon() => (_transfer, DeadlineMicros) = (null, long.MaxValue);

    /// <summary>Starts fetching a checkpoint, replacing any transfer in progress.</summary>
    public void Begin(SeqNum checkpoint, in Digest digest)
    {
        if (_transfer is null)
        {
            _startMicros = core.NowMicros;
        }
        Begin(new StateTransfer(pages, checkpoint, digest, abandoned: _transfer));
    }

    private void Begin(StateTransfer transfer)
    {
        _transfer = transfer;
        machine.BeginReplacement();
        _holders = 0;
        _sources.Reset();
        _lastFetchedMicros = core.NowMicros;
        Array.Fill(_answeredMicros, core.NowMicros);
        core.Counters.StateTransfers++;
        DeadlineMicros = core.NowMicros + FetchTimeoutMicros;
        SendFetches();
    }

    /// <summary>Times out late answers, and retries with other sources.</summary>
    public void Tick()
    {
        if (_transfer is null || core.NowMicros < DeadlineMicros)
        {
            return;
        }
        _timeoutMicros = core.Links is not { AnyIsReceiving: true } links ? FetchTimeoutMicros
            : Math.Clamp(TimeoutTransfers * links.ExpectedTransferMicros, FetchTimeoutMicros, MaxTimeoutMicros);
        for (int i = _transfer.Asked.Count - 1; i >= 0; i--)
        {
            FetchItem item = _transfer.Asked[i];
            if (core.NowMicros >= DeadlineOf(item))
            {
                _sources.Settled(item.Source, item.Cost);
                if (item.Contradicted)
                {
                    _sources.Lied(item.Source);
                    core.Observations.Add(item.Source, Offense.BadPage, item.Cost);
                }
                else
                {
                    _sources.Late(item.Source);
                }
                _transfer.GiveUp(item);
            }
        }
        SendFetches();
        DeadlineMicros = core.NowMicros + (FetchTimeoutMicros / 4);
    }

    /// <summary>
    /// A source answers in order, so a FETCH queues behind earlier ones. Within a bound, it does not time out while
    /// other answers from that source arrive.
    /// </summary>
    private long DeadlineOf(FetchItem item)
    {
        long timeout = _timeoutMicros << Math.Min(item.Failures, 3);
        long since = Math.Max(item.AskedMicros, _answeredMicros[item.Source.Value]);
        return Math.Min(since + timeout, item.AskedMicros + (OvertakenTimeouts * timeout));
    }

    private void SendFetches()
    {
        // A replica that announced the checkpoint holds it, and retains it for a while after announcing later ones.
        _holders |= votes.Announcers(_transfer!.Checkpoint, _transfer.Root) & ~(1UL << core.Id.Value);
        while (_transfer.Next is { } item
            && _sources.TryChoose(_holders, item.FailedSource, out ReplicaId source, out int window))
        {
            _transfer.Ask(source, window, core.NowMicros);
            _sources.Asked(source, item.Cost);
            int size = Fetch.Write(core.Outbox.Buffer, _transfer.Checkpoint, item.Level, item.Index, item.AskedMask,
                core.Id);
            core.Outbox.Send(item.Source, core.Outbox.Buffer.AsSpan(0, size), Fetch.HeaderBytes);
        }
    }

    public void OnMetaData(in MetaData metaData)
    {
        if (_transfer is not null)
        {
            Account(_transfer.OnMetaData(metaData), 1);
        }
    }

    public void OnData(in Data data)
    {
        if (_transfer is not null)
        {
            Account(_transfer.OnData(data), BitOperations.PopCount(data.Mask));
        }
    }

    private void Account(in FetchAnswer answer, int fetched)
    {
        if (answer.Item is not { } item)
        {
            core.Inbox.Drop(DropReason.Stale);
            return;
        }
        _sources.Settled(item.Source, answer.Settled);
        if (answer.Wrong)
        {
            // The answer is unauthenticated. A valid one may still arrive; if none does, the source counts as faulty.
            core.Inbox.Drop(DropReason.BadDigest);
            return;
        }
        _lastFetchedMicros = _answeredMicros[item.Source.Value] = core.NowMicros;
        if (answer.Complete)
        {
            if (_timeoutMicros == FetchTimeoutMicros || _sources.WindowOf(item.Source) < SlowWindowPages)
            {
                _sources.Answered(item.Source, fetched);
            }
            SendFetches();
        }
    }

    /// <summary>
    /// Completes the transfer if all pages have arrived; they are then the checkpoint's. Pages that turn out to be
    /// damaged are fetched again.
    /// </summary>
    public bool TryFinish(out StateTransferReport report)
    {
        report = default;
        if (_transfer is not { Done: true } transfer)
        {
            return false;
        }
        if (!pages.TryCompleteTransfer(transfer.Checkpoint, transfer.Root))
        {
            machine.MarkDiverged();
            Begin(transfer.Again());
            return false;
        }
        _transfer = null;
        DeadlineMicros = long.MaxValue;
        report = new StateTransferReport(transfer.Checkpoint, transfer.PagesInstalled, transfer.PagesCleared,
            Repaired: machine.Diverged, core.NowMicros - _startMicros);
        core.Counters.PagesFetched += transfer.PagesInstalled;
        core.Counters.PagesCleared += transfer.PagesCleared;
        return true;
    }
}

using System.Numerics;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Replication;

/// <summary>
/// Fetches the state of a checkpoint (§5.3.2), from all replicas that announced it, in parallel. Every answer is
/// compared with a digest that is known, so that it does not matter who sent it.
/// </summary>
internal sealed class StateFetch(ReplicaCore core, PagedState pages, StateMachine machine, CheckpointVotes votes)
{
    /// <summary>How long an answer to a FETCH may take; doubled each time that it was asked for in vain.</summary>
    private const long FetchTimeoutMicros = 50_000;

    /// <summary>On a slow link it may take as long as so many large messages do, within a bound.</summary>
    private const int TimeoutTransfers = 3;
    private const long MaxTimeoutMicros = 5_000_000;

    /// <summary>There the window stops growing here, so that all of it arrives before it counts as overtaken.</summary>
    private const int SlowWindowPages = 120;

    /// <summary>An answer that others have overtaken for so many times that long is lost.</summary>
    private const int OvertakenTimeouts = 4;

    /// <summary>
    /// After so many timeouts without a right answer the checkpoint is no longer there, and a later one is fetched.
    /// </summary>
    private const int StalledTimeouts = 3;

    /// <summary>After so many nobody may have it any more.</summary>
    private const int HopelessTimeouts = 60;

    private readonly FetchSources _sources = new(core.N);
    private readonly long[] _answeredMicros = new long[core.N];
    private StateTransfer? _transfer;
    private long _startMicros;
    private long _lastFetchedMicros;
    private ulong _holders;
    private long _timeoutMicros = FetchTimeoutMicros;

    /// <summary>When <see cref="Tick"/> has something to do.</summary>
    public long DeadlineMicros { get; private set; } = long.MaxValue;

    /// <summary>The checkpoint that is being fetched; zero when none is.</summary>
    public SeqNum Checkpoint => _transfer?.Checkpoint ?? default;

    /// <summary>
    /// Whether another checkpoint than the one that is being fetched is wanted: a later one; or, where that does not
    /// come any more, any that others have, since a power failure may have taken it.
    /// </summary>
    public bool IsOvertakenBy(SeqNum checkpoint, in Digest digest) => _transfer is null
        || checkpoint > _transfer.Checkpoint || (checkpoint == _transfer.Checkpoint && digest != _transfer.Root)
        || (checkpoint < _transfer.Checkpoint && IsStalled);

    /// <summary>Pages that were fetched so far.</summary>
    public long Pages => _transfer?.PagesInstalled ?? 0;

    /// <summary>Pages that are known to differ and have not come yet.</summary>
    public long PagesMissing => _transfer?.PagesMissing ?? 0;

    /// <summary>Parts of the state that have not been looked into yet: pages may be missing there too.</summary>
    public long PartitionsUnknown => _transfer?.PartitionsUnknown ?? 0;

    /// <summary>Nothing that is right has come for long: what the others still hold may have moved on.</summary>
    public bool IsStalled => _transfer is not null && core.NowMicros >= DeadlineMicros
        && core.NowMicros - _lastFetchedMicros >= StalledTimeouts * _timeoutMicros;

    /// <summary>Nothing that is right has come for so long that what was there before may be all there is.</summary>
    public bool IsHopeless =>
        _transfer is not null && core.NowMicros - _lastFetchedMicros >= HopelessTimeouts * _timeoutMicros;

    /// <summary>The state that was there before is to be used again.</summary>
    public void Abandon() => (_transfer, DeadlineMicros) = (null, long.MaxValue);

    /// <summary>Fetches this checkpoint, instead of an earlier one if that is under way.</summary>
    public void Begin(SeqNum checkpoint, in Digest digest)
    {
        _startMicros = _transfer is null ? core.NowMicros : _startMicros;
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
        AskForMore();
    }

    /// <summary>Gives up answers that are late, and asks others for them.</summary>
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
                }
                else
                {
                    _sources.Late(item.Source);
                }
                _transfer.GiveUp(item);
            }
        }
        AskForMore();
        DeadlineMicros = core.NowMicros + (FetchTimeoutMicros / 4);
    }

    /// <summary>
    /// A replica answers in order, so that what it is asked waits for what it was asked before: nothing of it is late
    /// while other answers come from it, within bounds.
    /// </summary>
    private long DeadlineOf(FetchItem item)
    {
        long timeout = _timeoutMicros << Math.Min(item.Failures, 3);
        long since = Math.Max(item.AskedMicros, _answeredMicros[item.Source.Value]);
        return Math.Min(since + timeout, item.AskedMicros + (OvertakenTimeouts * timeout));
    }

    private void AskForMore()
    {
        NoteHolders();
        while (_transfer!.Next is { } item
            && _sources.TryChoose(_holders, item.FailedSource, out ReplicaId source, out int room))
        {
            _transfer.Ask(source, room, core.NowMicros);
            _sources.Asked(source, item.Cost);
            int size = Fetch.Write(core.Outbox.Buffer, _transfer.Checkpoint, item.Level, item.Index, item.AskedMask,
                core.Id);
            core.Outbox.Send(item.Source, core.Outbox.Buffer.AsSpan(0, size), Fetch.HeaderBytes);
        }
    }

    /// <summary>
    /// Who announced the checkpoint holds it, and keeps it for a while though it may have announced later ones.
    /// </summary>
    private void NoteHolders()
    {
        for (int i = 0; i < core.N; i++)
        {
            if (i != core.Id.Value && votes.Announced(new ReplicaId(i), _transfer!.Checkpoint, _transfer.Root))
            {
                _holders |= 1UL << i;
            }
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
            // Anybody may have sent it. The right one may still come; if not, the source is taken for a liar.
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
            AskForMore();
        }
    }

    /// <summary>
    /// The whole state, when it is there: then the pages are those of the checkpoint. What turns out to be damaged is
    /// fetched once more.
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

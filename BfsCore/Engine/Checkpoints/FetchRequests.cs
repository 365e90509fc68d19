using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.State;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Sends a transfer's FETCH messages, in parallel to all replicas that announced its checkpoint, and times them out.
/// Every answer is verified against a known digest, so its sender need not be trusted.
/// </summary>
internal sealed class FetchRequests(ReplicaCore core, CheckpointVotes votes)
{
    /// <summary>The timeout of a FETCH; doubled at each retry.</summary>
    private const long FetchTimeoutMicros = 50_000;

    /// <summary>
    /// On a slow or long link the timeout is this many transfer times of a large message, or round trips, up to a
    /// bound.
    /// </summary>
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
    private const int HopelessTimeouts = 60;

    /// <summary>A source with so many more timeouts than answers is presumed not to have the target.</summary>
    private const int MaxMisses = 8;

    /// <summary>How much unused bandwidth a limited transfer may make up for.</summary>
    private const long BurstMicros = FetchTimeoutMicros;

    private readonly FetchSources _sources = new(core.N);
    private readonly long[] _answeredMicros = new long[core.N];
    private readonly long[] _roundTripsMicros = new long[core.N];

    /// <summary>For each source, the ticks in which a request timed out, less the requests that it answered.</summary>
    private readonly int[] _misses = new int[core.N];
    private StateTransfer _transfer = null!;
    private (SeqNum Checkpoint, Digest Root) _target;
    private long _lastFetchedMicros;
    private long _timeoutMicros = FetchTimeoutMicros;
    private bool _isLinkSlow;

    /// <summary>When the bandwidth limit admits the next request.</summary>
    private long _admittedMicros;

    /// <summary>Since when nothing is in flight because of the disk or that limit; null if something is.</summary>
    private long? _pausedMicros;

    /// <summary>When <see cref="Tick"/> is next due.</summary>
    public long DeadlineMicros { get; private set; }

    /// <summary>The other replicas that have announced the target, one bit each.</summary>
    public ulong Holders { get; private set; }

    /// <summary>Valid answers have stopped, or all but stopped: the sources may have discarded the target.</summary>
    public bool IsStalled =>
        core.NowMicros >= DeadlineMicros && (UnansweredMicros >= StalledTimeouts * _timeoutMicros || IsDeserted());

    /// <summary>No valid answer has arrived for so long that the previous state may be the only one left.</summary>
    public bool IsHopeless => UnansweredMicros >= HopelessTimeouts * _timeoutMicros;

    private long UnansweredMicros => (_pausedMicros ?? core.NowMicros) - _lastFetchedMicros;

    public void Begin(StateTransfer transfer)
    {
        (_transfer, _target, _pausedMicros) = (transfer, default, null);
        Array.Fill(_answeredMicros, core.NowMicros);
        DeadlineMicros = core.NowMicros + FetchTimeoutMicros;
        Follow();
    }

    /// <summary>The transfer has begun another walk.</summary>
    public void Follow()
    {
        _sources.Reset();
        foreach (FetchItem item in _transfer.Asked)
        {
            _sources.Asked(item.Source, item.Cost);
        }
        if (_target != (_transfer.Checkpoint, _transfer.Root))
        {
            _target = (_transfer.Checkpoint, _transfer.Root);
            (Holders, _lastFetchedMicros) = (0, core.NowMicros);
            Array.Clear(_misses);
        }
        FindHolders();
    }

    /// <summary>Times out late answers; <see cref="Send"/> then retries with other sources.</summary>
    public void Tick()
    {
        if (core.NowMicros < DeadlineMicros)
        {
            return;
        }
        AdaptTimeout();
        ulong late = 0;
        for (int i = _transfer.Asked.Count - 1; i >= 0; i--)
        {
            if (core.NowMicros >= DeadlineOf(_transfer.Asked[i]))
            {
                late |= 1UL << _transfer.Asked[i].Source.Value;
                TimeOut(_transfer.Asked[i]);
            }
        }
        // One pause of a source makes a whole window late, and counts once.
        for (; late != 0; late &= late - 1)
        {
            ref int misses = ref _misses[BitOperations.TrailingZeroCount(late)];
            misses = Math.Min(misses + 1, MaxMisses);
        }
        DeadlineMicros = core.NowMicros + (FetchTimeoutMicros / 4);
    }

    /// <param name="hasRoom">False while the transfer waits for the disk.</param>
    public void Send(bool hasRoom)
    {
        FindHolders();
        ExcusePause();
        while (hasRoom && core.NowMicros >= _admittedMicros && _transfer.Next is { } item
            && _sources.TryChoose(Holders, item.FailedSource, FetchSources.CostOf(item.Mask), out ReplicaId source,
                out int window))
        {
            _transfer.Ask(source, window, core.NowMicros);
            _sources.Asked(source, item.Cost);
            Charge(item.Mask == 0 ? MetaData.ChildrenBytes : item.Cost * PagedState.PageBytes);
            int size = Fetch.Write(core.Outbox.Buffer, item.Checkpoint, item.Level, item.Index, item.AskedMask,
                core.Id);
            core.Outbox.Send(item.Source, core.Outbox.Buffer.AsSpan(0, size), Fetch.HeaderBytes);
        }
        bool isPaused = _transfer.Asked.Count == 0
            && (!hasRoom || _transfer.Local.IsClearing || core.NowMicros < _admittedMicros);
        _pausedMicros = isPaused ? core.NowMicros : null;
    }

    /// <param name="fetched">The pages in the answer; META-DATA counts as one.</param>
    public void Account(in FetchAnswer answer, int fetched)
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
        if (!answer.Complete)
        {
            return;
        }
        _misses[item.Source.Value] = Math.Max(0, _misses[item.Source.Value] - 1);
        if (!_isLinkSlow || _sources.WindowOf(item.Source) < SlowWindowPages)
        {
            _sources.Answered(item.Source, fetched);
        }
    }

    /// <summary>Some holders no longer answer, and the others may be liars that answer just enough.</summary>
    private bool IsDeserted()
    {
        ulong serving = Holders;
        for (int i = 0; i < core.N; i++)
        {
            if (_misses[i] == MaxMisses)
            {
                serving &= ~(1UL << i);
            }
        }
        return serving != Holders && BitOperations.PopCount(serving) < core.Quorums.Weak;
    }

    private void AdaptTimeout()
    {
        long transferMicros = core.Links is { AnyIsReceiving: true } links ? links.ExpectedTransferMicros : 0;
        _isLinkSlow = TimeoutTransfers * transferMicros > FetchTimeoutMicros;
        _timeoutMicros = Math.Clamp(TimeoutTransfers * Math.Max(transferMicros, RoundTripMicros()), FetchTimeoutMicros,
            MaxTimeoutMicros);
    }

    /// <summary>A correct replica is at least so far away.</summary>
    private long RoundTripMicros()
    {
        for (int i = 0; i < core.N; i++)
        {
            _roundTripsMicros[i] = i == core.Id.Value ? 0 : core.Ports.Network.RoundTripMicros(new ReplicaId(i));
        }
        Array.Sort(_roundTripsMicros);
        return _roundTripsMicros[^core.Quorums.Blocking];
    }

    /// <summary>
    /// A replica that announced the checkpoint holds it, and for a while after announcing later ones.
    /// </summary>
    private void FindHolders() =>
        Holders |= votes.Announcers(_target.Checkpoint, _target.Root) & ~(1UL << core.Id.Value);

    /// <summary>The sources are not to blame for a time in which nothing was requested.</summary>
    private void ExcusePause() => _lastFetchedMicros = core.NowMicros - Math.Max(0, UnansweredMicros);

    private void Charge(int bytes)
    {
        if (core.Settings.TransferMegabytesPerSecond is > 0 and int bytesPerMicro)
        {
            _admittedMicros = Math.Max(_admittedMicros, core.NowMicros - BurstMicros)
                + ((bytes + bytesPerMicro - 1L) / bytesPerMicro);
        }
    }

    private void TimeOut(FetchItem item)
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
}

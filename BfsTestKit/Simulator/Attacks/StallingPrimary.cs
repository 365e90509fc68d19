using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsSim.Attacks;

/// <summary>
/// A primary that keeps clients waiting and tries to stay in office (pitfalls 9 and 10). It stands before a correct
/// engine and decides when that sees each request, so all its messages are valid. It adapts to the throughput that it
/// has measured and to the configured timeout. The cluster's last client is its <see cref="Accomplice"/>. The simulator
/// and the benchmark share it.
/// </summary>
/// <param name="deliver">Gives the engine a request that was held.</param>
internal sealed class StallingPrimary(StallPlan plan, ClusterConfig config, Func<Replica> engine,
    Action<ClientId, byte[]> deliver)
{
    private const long SecondMicros = 1_000_000;

    /// <summary>A primary is replaced below half of the best throughput (<see cref="PrimaryWatch"/>).</summary>
    private const int HalvingPercent = 53;

    /// <summary>A creeping delay starts far below the latency, and doubles so often.</summary>
    private const long CreepDoublingMicros = 25 * SecondMicros;

    /// <summary>Longer than a client waits between retransmissions.</summary>
    private const long WaitingMicros = 3 * SecondMicros;

    private readonly PriorityQueue<(ClientId, byte[]), (long DueMicros, long Serial)> _held = new();

    /// <summary>The last request of each slot: its copies take no turns of their own.</summary>
    private readonly Dictionary<(ClientId, int Slot), (Digest Digest, long DueMicros)> _last = [];
    private long _serial;
    private long _beganMicros = long.MaxValue;
    private long _clientsWaitUntilMicros;
    private long _nextTurnMicros;

    // The most requests in a second before the attack, and those of the present second.
    private int _bestRate = 1;
    private long _second;
    private readonly HashSet<Digest> _requestsOfSecond = [];

    public long DeadlineMicros =>
        _held.TryPeek(out _, out (long DueMicros, long) next) ? next.DueMicros : long.MaxValue;

    private long TimeoutMicros => config.ViewChangeTimeoutMillis * 1000L;

    private bool IsPrimary => engine().View.Primary(config.N) == engine().Id;

    /// <summary>Until this is called, it only measures.</summary>
    public void Begin(long nowMicros) => _beganMicros = nowMicros;

    /// <summary>Looks at an incoming message.</summary>
    /// <returns>Whether the engine must not get it now.</returns>
    public bool TryHold(ReadOnlySpan<byte> message, long nowMicros)
    {
        if (plan.FillsLog && nowMicros < _clientsWaitUntilMicros && IsPrimary)
        {
            engine().FillLog();
        }
        ReadOnlySpan<byte> inner = Relay.TryParse(message, config.N, out Relay relay) ? relay.Request : message;
        if (!Request.TryParse(inner, config.Format, out Request request) || request.ReadOnly
            || config.ClientIndex(request.Client) < 0 || !IsPrimary)
        {
            return false;
        }
        if (nowMicros < _beganMicros)
        {
            Count(request.Digest, nowMicros);
            return false;
        }
        if (plan.Cover != Cover.None && request.Client == config.Clients[^1].Id)
        {
            // One signed request at a time, so that the first in the backups' queues keeps changing.
            return request.Signed && TryKeep(request, nowMicros, () => TakeTurn(nowMicros, 2 * TimeoutMicros));
        }
        if (plan.Cover == Cover.Queue && nowMicros < _beganMicros + TimeoutMicros)
        {
            // The accomplice's requests must be in the queues first.
            return false;
        }
        _clientsWaitUntilMicros = nowMicros + WaitingMicros;
        return plan.Hold switch
        {
            Hold.Forever => true,
            Hold.UntilSigned => !request.Signed,
            _ => TryKeep(request, nowMicros, () => DueMicros(nowMicros)),
        };
    }

    /// <summary>Whether an outgoing message is dropped. Each backup misses its share of the proposals.</summary>
    public bool LeavesOut(int to, ReadOnlySpan<byte> message, long nowMicros) =>
        plan.LeavesOut && nowMicros >= _beganMicros
        && PrePrepare.TryParse(message, config.Format, out PrePrepare proposal)
        && proposal.Seq.Value % (3 * config.N) == 3 * to;

    public void Release(long nowMicros)
    {
        while (DeadlineMicros <= nowMicros)
        {
            (ClientId client, byte[] message) = _held.Dequeue();
            deliver(client, message);
        }
    }

    /// <summary>Copies do not count: with too high a rate, a halving primary would delay nothing.</summary>
    private void Count(Digest request, long nowMicros)
    {
        if (_second != nowMicros / SecondMicros)
        {
            _second = nowMicros / SecondMicros;
            _requestsOfSecond.Clear();
        }
        _requestsOfSecond.Add(request);
        _bestRate = Math.Max(_bestRate, _requestsOfSecond.Count);
    }

    private bool TryKeep(in Request request, long nowMicros, Func<long> dueMicros)
    {
        if (_last.TryGetValue((request.Client, request.Slot), out (Digest Digest, long DueMicros) last)
            && last.Digest == request.Digest)
        {
            return nowMicros < last.DueMicros;
        }
        long due = dueMicros();
        _last[(request.Client, request.Slot)] = (request.Digest, due);
        if (due > nowMicros)
        {
            _held.Enqueue((request.Client, request.Message.ToArray()), (due, _serial++));
        }
        return due > nowMicros;
    }

    private long DueMicros(long nowMicros)
    {
        long elapsed = nowMicros - _beganMicros, unexcused = TimeoutMicros / 2, interval = SecondMicros / _bestRate;
        return plan.Hold switch
        {
            Hold.Excused => nowMicros + (5 * TimeoutMicros),
            Hold.Intermittent when elapsed % (12 * SecondMicros) >= 9 * SecondMicros => nowMicros,
            Hold.Creeping => nowMicros + Math.Min(Creep(interval / 16, elapsed), unexcused),
            Hold.Halving => TakeTurn(nowMicros, interval * 100 / HalvingPercent),
            _ => nowMicros + unexcused,
        };
    }

    private static long Creep(long firstMicros, long elapsedMicros)
    {
        long doubled = Math.Max(1, firstMicros) << (int)Math.Min(elapsedMicros / CreepDoublingMicros, 30);
        return doubled + (doubled / 64 * (elapsedMicros % CreepDoublingMicros * 64 / CreepDoublingMicros));
    }

    private long TakeTurn(long nowMicros, long intervalMicros) =>
        _nextTurnMicros = Math.Max(nowMicros, _nextTurnMicros + intervalMicros);
}

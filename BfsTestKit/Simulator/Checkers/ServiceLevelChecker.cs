using BfsSim.Nodes;

namespace BfsSim.Checkers;

/// <summary>
/// Verifies what a faulty primary can cost correct clients on a network without faults: no operation waits for long,
/// and their throughput during the attack stays near half of that before it.
/// </summary>
internal sealed class ServiceLevelChecker(IReadOnlyList<ClientNode> clients, EventQueue events, Tally tally)
{
    public const long AttackBeginsMicros = 10_000_000;
    public const string ThroughputName = "throughput under attack, per mille", WaitName = "longest wait, ms";

    private const long MaxWaitMillis = 10_000;
    private const long MinThroughputPerMille = 400;

    /// <summary>Replicas reply to nobody at first, and clients exchange keys.</summary>
    private const long WarmUpMicros = 2_000_000;

    private long _warmOperations;
    private long _calmOperations;

    private long Operations => clients.Sum(c => c.Answered);

    public void Start()
    {
        events.After(WarmUpMicros, () => _warmOperations = Operations);
        events.After(AttackBeginsMicros, () => _calmOperations = Operations);
    }

    public void Check()
    {
        long waitMillis = clients.Max(c => c.LongestWaitMicros) / 1000;
        long perMille = 1000 * (Operations - _calmOperations) * (AttackBeginsMicros - WarmUpMicros)
            / (Math.Max(1, _calmOperations - _warmOperations) * (events.NowMicros - AttackBeginsMicros));
        tally.Add(WaitName, waitMillis);
        tally.Add(ThroughputName, perMille);
        NoProgressException.Require(waitMillis <= MaxWaitMillis, $"an operation waited for {waitMillis} ms");
        NoProgressException.Require(perMille >= MinThroughputPerMille,
            $"correct clients kept {perMille} per mille of their throughput");
    }
}

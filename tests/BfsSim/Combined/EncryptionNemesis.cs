using BfsCore.Messages;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// Schedules the work of all clients in an encrypted directory among the <see cref="Nemesis"/>'s faults. Before version
/// 9 the replicas refuse its keyring. The <see cref="EncryptionChecker"/> checks the outcome.
/// </summary>
internal sealed class EncryptionNemesis
{
    private const int RetryMicros = 40_000;

    private readonly World _world;
    private readonly Nemesis _nemesis;
    private readonly SimRandom _random;
    private readonly EncryptedWorkload _workload;

    public EncryptionNemesis(World world, Nemesis nemesis, SharedKeys keys, SimRandom random)
    {
        (_world, _nemesis, _random) = (world, nemesis, random);
        var plain = new FileWorkload(world.Options with { ReadsPerMille = 0 }, random.Fork());
        // Its first operation is a mount's, which would end the client's delegation.
        plain.Next();
        _workload = new EncryptedWorkload(keys, plain, random.Fork(), Count);
    }

    public void Begin()
    {
        for (int times = _random.Between(6, 16); times > 0; times--)
        {
            LedgerClient client = _random.Choose(_world.Clients);
            int burst = _random.Between(2, 12);
            _nemesis.Attempt(_random.Below(_world.Options.HealMicros / _random.Choose(1, 4)),
                () => Invoke(client, _workload.Next(), burst), RetryMicros);
        }
    }

    private void Count(string what)
    {
        _world.Tally.Add(what);
        if (what == EncryptedWorkload.Written)
        {
            _world.Occurred.Add(Feature.Encryption);
        }
    }

    /// <param name="burst">How many more tasks the client begins after this step's.</param>
    private bool Invoke(LedgerClient client, WorkStep step, int burst)
    {
        RequestKind kind = _random.PerMille(100) ? RequestKind.Durable : RequestKind.Ordered;
        return !client.IsPaused && client.TryInvoke(step.Operation, kind, result =>
        {
            if (step.Then(result) is { } next)
            {
                Soon(() => Invoke(client, next, burst));
            }
            else if (burst > 0)
            {
                Soon(() => Invoke(client, _workload.Next(), burst - 1));
            }
        });
    }

    private void Soon(Func<bool> attempt) => _nemesis.Attempt(_random.Below(2_000), attempt, RetryMicros);
}

using BfsCore.Messages;
using BfsCore.Model;
using BfsSim.Nodes;

namespace BfsSim.Combined;

/// <summary>
/// Schedules bulk writes among the <see cref="Nemesis"/>'s faults, and times in which some replicas do not get their
/// data from the clients. Liars withhold it too: see <see cref="World.WithBulkLies"/>.
/// </summary>
internal sealed class BulkNemesis(World world, Nemesis nemesis, SimRandom random)
{
    public const string WrittenName = "bulk writes";

    private const int RetryMicros = 40_000;

    private readonly BulkWorkload _workload = new(random.Fork(), world.BulkFiles!);

    public void Begin()
    {
        for (int times = random.Between(4, 10); times > 0; times--)
        {
            int burst = random.Between(1, 4);
            nemesis.Attempt(random.Below(world.Options.HealMicros), () => Invoke(burst), RetryMicros);
        }
        for (int times = random.Below(3); times > 0; times--)
        {
            ulong starved = random.Choose(1UL << random.Below(world.Config.N), random.NextUInt64());
            long begin = random.Below(world.Options.HealMicros);
            world.Events.After(begin, () => world.WithoutBulk = starved);
            world.Events.After(begin + random.Below(world.Options.HealMicros), () => world.WithoutBulk = 0);
        }
    }

    /// <summary>If a power failure undoes the switch to version 8, bulk requests wait for all replicas.</summary>
    private bool Invoke(int burst)
    {
        LedgerClient client = random.Choose(world.Clients.AsSpan(..^World.SpareClients));
        if (!world.IsVersionDurable || !client.Engine!.CarriesBulk)
        {
            return false;
        }
        (byte[] operation, _) = _workload.Next();
        return client.TryInvoke(operation, random.PerMille(300) ? RequestKind.Durable : RequestKind.Ordered, result =>
        {
            _workload.Completed(operation, result);
            bool isWritten = BulkLimits.IsBulk(operation.Length) && BitConverter.ToInt32(result) == 0;
            if (isWritten)
            {
                world.Tally.Add(WrittenName);
                world.Occurred.Add(Feature.BulkWrite);
            }
            if (burst > 1 || !BulkLimits.IsBulk(operation.Length))
            {
                nemesis.Attempt(random.Below(2_000), () => Invoke(burst - 1), RetryMicros);
            }
        });
    }
}

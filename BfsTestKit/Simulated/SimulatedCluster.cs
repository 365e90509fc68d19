using BfsCore;
using BfsSim;

namespace BfsTestKit.Simulated;

/// <summary>One cluster with the service, its clients and its faults, all drawn from a seed.</summary>
internal static class SimulatedCluster
{
    public static void Run(Func<IService> create, Func<Random, byte[]> operation, ServiceTestOptions options, long seed)
    {
        var service = new ServiceUnderTest(create, operation, options.StateBytes);
        bool mayLie = options.Tolerates == FaultModel.Byzantine;
        using var simulation = new Simulation(seed, service, drawn => Adjust(mayLie ? drawn : drawn.CrashOnly()));
        try
        {
            simulation.Run();
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            string problem = e is SimulationException ? e.Message
                : $"the service throws {e.GetType().Name}: {e.Message}";
            string faults = mayLie ? "lie, crash and roll back" : "crash and lose files";
            throw new ServiceMistakeException($"in a cluster where replicas {faults}: {problem} "
                + $"(ServiceTestOptions: FirstSeed = {seed}, Seeds = 1 shows it again)", e);
        }
    }

    /// <summary>
    /// Disables client caching, which knows only the simulator's own service, and intrusions, which corrupt the state
    /// in ways that no service has to handle.
    /// </summary>
    private static SimOptions Adjust(SimOptions options) => options with
    {
        Files = false,
        Leases = false,
        Intrusions = 0,
        Restarts = Math.Max(1, options.Restarts),
        TentativeExecution = true,
    };
}

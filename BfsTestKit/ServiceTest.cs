using BfsCore;
using BfsTestKit.Determinism;
using BfsTestKit.Simulated;

namespace BfsTestKit;

/// <summary>
/// Whether a service can be replicated, in one call of a test:
///
///     ServiceTest.Run(() => new Counter(), random => [(byte)random.Next(3)]);
///
/// First its program is searched for what differs between replicas; then each operation is executed by instances with
/// different pasts; then whole clusters with it run in a simulator, with replicas that lie, crash and roll back, and
/// clients that must not notice.
/// </summary>
public static class ServiceTest
{
    /// <summary>Runs everything.</summary>
    /// <param name="create">A new instance, as each replica has one.</param>
    /// <param name="operation">An operation, drawn at random; the kit adds ones that make no sense.</param>
    /// <param name="options">Further settings; null for the defaults.</param>
    /// <exception cref="ServiceMistakeException">The service has a mistake.</exception>
    public static void Run(Func<IService> create, Func<Random, byte[]> operation, ServiceTestOptions? options = null)
    {
        options ??= new ServiceTestOptions();
        ForbiddenCalls.Check(create().GetType(), options.Allowed);
        new Replay(create, operation, options).Run();
        for (int i = 0; i < options.Seeds; i++)
        {
            SimulatedCluster.Run(create, operation, options, options.FirstSeed + i);
        }
    }
}

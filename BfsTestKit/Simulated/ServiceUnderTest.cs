using BfsCore;
using BfsCore.State;
using BfsSim;
using BfsSim.Checkers;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsTestKit.Simulated;

/// <summary>
/// Runs any service in the simulator, and compares its clients' results with those of a single instance that executes
/// the replicas' order.
/// </summary>
internal sealed class ServiceUnderTest(Func<IService> create, Func<Random, byte[]> operation, long stateBytes)
    : ServiceSuite
{
    private readonly WitnessLog _log = new();
    private readonly Dictionary<int, WitnessedService> _services = [];

    public override long StateBytes => stateBytes;

    public override IService CreateService(int replica, ClusterConfig config) =>
        _services[replica] = new WitnessedService(new NumberedService(create()), _log, replica);

    public override void OnCommitted(int replica) => _services[replica].Commit();

    public override IWorkload CreateWorkload(SimOptions options, SimRandom random, bool faulty = false) =>
        new ServiceWorkload(create(), operation, options, random, faulty);

    public override void CheckHistory(Simulation simulation)
    {
        using var pages = new PagedState(StateBytes);
        var service = new NumberedService(create());
        service.Open(pages.Window(0, StateBytes));
        new WitnessChecker(simulation.History.Entries, _log.Order).Check(service);
        simulation.RequireServiceState(pages);
    }
}

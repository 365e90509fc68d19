using BfsCore;
using BfsCore.State;
using BfsReplica.FileService;
using BfsSim.Attacks;
using BfsSim.Byzantine;
using BfsSim.Checkers;
using BfsSim.Nodes;

namespace BfsSim.Services;

/// <summary>
/// snfsd. Its histories are judged by running the order that the replicas executed once more, on one unreplicated
/// instance; that a single instance is right is what its own tests compare with a model. Where a client only sends
/// changes that come too late, the others' results must be as if these were none.
/// </summary>
internal sealed class FileSuite : ServiceSuite
{
    private readonly WitnessLog _log = new();
    private readonly Dictionary<int, WitnessedService> _services = [];

    /// <summary>Small, so that the drive gets full at times.</summary>
    public override long StateBytes => 2 << 20;

    public override IService CreateService(int replica, ClusterConfig config) =>
        _services[replica] = new WitnessedService(new DriveService(config), _log, replica);

    public override void OnCommitted(int replica) => _services[replica].Commit();

    public override IWorkload CreateWorkload(SimOptions options, SimRandom random, bool faulty = false) =>
        new FileWorkload(options, random, faulty ? 0x6000_0000u : 0x4000_0000u);

    public override ISendStrategy CreateClientStrategy(string name, FaultyClient self) => name == nameof(LateMount)
        ? new AttackingClient(self, site => new LateMount(site, SimNode.WallStartNanos, AttackingClient.Keys))
        : base.CreateClientStrategy(name, self);

    public override void CheckHistory(Simulation simulation)
    {
        Check(simulation, _log.Order, withState: true);
        simulation.Tally.Add("chores of the service", _log.Order.Count(o => o.Operation.Length == 0));
        simulation.Tally.Add("large steps of the service", _log.Order.Count(o => o.IsLargeStep));
        if (simulation.Options.LyingClients == nameof(LateMount))
        {
            HashSet<int> correct = [.. simulation.Clients.Select(c => c.Client.Id.Value)];
            Check(simulation, [.. _log.Order.Select(o => correct.Contains(o.Client.Value)
                ? o : o with { Operation = LateMount.WithoutChanges(o.Operation) })], withState: false);
        }
    }

    private void Check(Simulation simulation, List<WitnessedOperation> order, bool withState)
    {
        using var pages = new PagedState(StateBytes);
        var service = new DriveService(simulation.Config);
        service.Open(pages.Window(0, StateBytes));
        new WitnessChecker(simulation.History.Entries, order).Check(service);
        if (withState)
        {
            simulation.RequireServiceState(pages);
        }
    }
}

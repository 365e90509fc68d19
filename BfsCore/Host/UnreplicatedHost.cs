using BfsCore.Engine;
using BfsCore.Hosting;
using BfsCore.Net.Calls;
using BfsCore.Replication;

namespace BfsCore.Host;

/// <summary>The single server of NO-REP. It neither scrubs nor runs a service's parts.</summary>
[SupportedOSPlatform("linux")]
internal sealed class UnreplicatedHost : ServerHost
{
    private readonly NoRepStorage _storage;
    private readonly NoRepServer _server;

    public UnreplicatedHost(HostContext host, NoRepStorage storage) : base(host, storage.Saver)
    {
        _storage = storage;
        _server = new NoRepServer(host.Config, Saver.Pages, host.Service.Create(host.Config), host.Transport,
            new SystemEntropy(), Saver.Votes);
        new HostAnswers(host.Config, host.Transport, host.Loop, replica: null, host.Tests.Speaks, _server.Counters,
            Saver.SyncLatency, restarts: null).AddTo(host.Calls);
        Figures = new FigureMeter(host.Transport, host.Loop, replica: null, Saver, () => default, parts: []);
        Monitor = host.Channel is null ? null : new MonitorRequests(host.Channel, host.Loop, replica: null,
            scrubber: null, Damage, pages => DescribePages(region: null, pages), host.Logger);
    }

    public override IServerEngine Engine => _server;

    public override FigureMeter Figures { get; }

    public override MonitorRequests? Monitor { get; }

    public override void Receive(ReadOnlySpan<byte> message, SourceAddress source, ReadOnlySpan<Digest> blocks) =>
        _server.Step(message, source);

    public override void OnSecond() => _storage.OnSecond(_server.Counters.RequestsExecuted);

    public override MonitorAnswer Describe() => BasicStatus(_server.Counters);

    public override void SaveForStop() => _storage.SaveForStop();
}

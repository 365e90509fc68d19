using BfsCore.Engine.Core;
using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Host;

/// <summary>An engine with its storage, as <see cref="RunningReplica"/> drives it: replicated, or not.</summary>
[SupportedOSPlatform("linux")]
internal abstract class ServerHost(HostContext host, StateSaver saver)
{
    public abstract IServerEngine Engine { get; }

    public abstract FigureMeter Figures { get; }

    /// <summary>Null when no recovery monitor started this replica.</summary>
    public abstract MonitorRequests? Monitor { get; }

    public virtual ClusterConfig Members => Host.Config;

    /// <summary>The server has stopped the loop, because it has another address.</summary>
    public virtual bool HasMoved => false;

    public StateSaver Saver { get; } = saver;

    protected HostContext Host { get; } = host;

    protected DamageWatch Damage { get; } = new(saver.Pages, host.Directory.Evidence(host.Id), host.Logger);

    public virtual void Start() => Engine.Start(Host.Loop.Now);

    /// <param name="blocks">The digests of a request's blocks, if a stream has computed them.</param>
    public abstract void Receive(ReadOnlySpan<byte> message, SourceAddress source, ReadOnlySpan<Digest> blocks);

    /// <inheritdoc cref="IChunkMessageHandler.Receive"/>
    public virtual void Receive(PooledMessage message)
    {
    }

    /// <returns>False unless the message is another replica's notice that it restarts.</returns>
    public virtual bool TryReceiveRestartNotice(ReadOnlySpan<byte> message) => false;

    public virtual void SendRestartNotice()
    {
    }

    public abstract void OnSecond();

    public abstract MonitorAnswer Describe();

    /// <exception cref="IOException">The save failed.</exception>
    public abstract void SaveForStop();

    /// <summary>The part of the status that every server has.</summary>
    protected MonitorAnswer BasicStatus(ReplicaCounters counters) => new()
    {
        Id = Host.Id.Value,
        Pid = Environment.ProcessId,
        Activity = ReplicaActivity.Active,
        IsPrimary = true,
        RequestsExecuted = counters.RequestsExecuted + counters.ReadOnlyExecuted,
        UptimeMicros = Host.NowMicros - Host.StartMicros,
        LastExecuted = counters.RequestsExecuted,
        LastCommitted = counters.RequestsExecuted,
        SpaceLeftBytes = Saver.SpaceLeftBytes,
        CutFrom = Host.Tests.Cut.From,
        CutTo = Host.Tests.Cut.To,
    };

    /// <summary>Describes what pages belong to, unless that meets more damage.</summary>
    /// <param name="region">The service's; null for the one that the configuration gives it.</param>
    protected IReadOnlyList<string?> DescribePages(StateRegion? region, IReadOnlyList<long> pages)
    {
        long start = Replica.StateBytes(Host.Config) - Host.Config.ServiceStateBytes;
        region ??= Saver.Pages.Window(start, Host.Config.ServiceStateBytes);
        try
        {
            return Host.Service.DescribePages?.Invoke(region, start, [.. pages.Take(PageEvidence.MaxPages)]) ?? [];
        }
        catch (DamagedStateException)
        {
            return [];
        }
    }
}

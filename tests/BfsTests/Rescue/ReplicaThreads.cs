using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsDrive.Protocol;
using BfsReplica;
using BfsTests.Snfsd;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Rescue;

/// <summary>A cluster of four replicas in this process, with a drive of 4 MB.</summary>
internal sealed class ReplicaThreads : IAsyncDisposable
{
    private readonly PortRange _ports = new();
    private readonly Dictionary<int, Running> _replicas = [];

    public ReplicaThreads(string home, int checkpointPeriod, DataLayout data = DataLayout.Pages)
    {
        Home = new ClusterDirectory(home);
        ClusterConfig config = ClusterFounder.Create(Home,
            new ClusterPlan { BasePort = _ports.First, Clients = 1, SpareClients = 2, ServiceStateBytes = 4 << 20 });
        ClusterFile.Write(Home.ClusterFile, config with { CheckpointPeriod = checkpointPeriod, Data = data });
    }

    public ClusterDirectory Home { get; }

    /// <summary>A volume whose operations are durable requests to the cluster.</summary>
    public static TestVolume FilesOf(ServiceClient client) => new(1 << 20)
    {
        Instead = operation =>
        {
            byte[] result = client.InvokeDurableAsync(operation).WaitAsync(TimeSpan.FromMinutes(2)).Result;
            return new Reply((Errno)BitConverter.ToInt32(result), result[sizeof(int)..]);
        },
    };

    public void Start(params int[] ids) => Array.ForEach(ids, id => _replicas.Add(id, new Running(Home, id)));

    /// <summary>As before a recovery: a primary leaves its view.</summary>
    public void HandOver(int id) => _replicas[id].HandOver();

    /// <summary>A stop saves an image of the last stable checkpoint.</summary>
    public async Task StopAsync(Predicate<int>? isStopped = null)
    {
        int[] ids = [.. _replicas.Keys.Where(id => isStopped?.Invoke(id) != false)];
        Array.ForEach(ids, id => _replicas[id].Replica.Stop());
        foreach (int id in ids)
        {
            _replicas.Remove(id, out Running? running);
            using RunningReplica replica = running!.Replica;
            await running.Ended;
        }
    }

    /// <summary>Copies replica 3's directory as a kill would leave it, once that has an entry.</summary>
    public void CopySurvivor(string entry, string target)
    {
        // A sync needs only three replicas, so the survivor may still be behind.
        ClusterFixture.WaitFor(() => new Rescued(Home.Replica(new(3))).Entries.ContainsKey(entry));
        Shell.Run(Home.Path, $"cp -r --sparse=always replica-3 '{target}'");
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _ports.Dispose();
        System.IO.Directory.Delete(Home.Path, recursive: true);
    }

    private sealed class Running : IControlChannel
    {
        public Running(ClusterDirectory home, int id)
        {
            Replica = new RunningReplica(home, new(id), DriveDefinition.Service, NullLogger.Instance, this,
                new ReplicaStart { HoldsKey = true });
            Ended = Task.Factory.StartNew(Replica.Run, CancellationToken.None, TaskCreationOptions.LongRunning,
                TaskScheduler.Default);
        }

        public RunningReplica Replica { get; }

        public Task Ended { get; }

        public Action HandOver { get; private set; } = null!;

        public void Attach(EventLoop loop, Action<ControlLine> onLine) =>
            HandOver = () => loop.Post(() => onLine(new ControlLine { Kind = ControlLine.Save }));

        public void Send(ControlLine line) { }
    }
}

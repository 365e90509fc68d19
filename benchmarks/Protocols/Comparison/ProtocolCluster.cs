using System.CommandLine;
using System.Diagnostics;
using BfsCore.Hosting;

namespace BfsBench.Protocols;

/// <summary>A protocol's replicas on loopback, one process each.</summary>
internal sealed class ProtocolCluster : IDisposable
{
    private const string ServeName = "serve-protocol";

    private readonly List<Process> _replicas = [];
    private readonly IDisposable _owned;

    public ProtocolCluster(Protocol protocol, int clients)
    {
        if (protocol.Mode is { } mode)
        {
            var cluster = new BenchCluster(mode, clients, protocol.Replicas, tolerates: protocol.Tolerates);
            (_owned, Directory) = (cluster, cluster.Directory);
            return;
        }
        var scratch = new Scratch("protocol");
        (_owned, Directory) = (scratch, new ClusterDirectory(scratch.In("cluster")));
        try
        {
            UdpNode.Found(protocol, Directory, clients);
            for (int id = 0; id < protocol.Replicas; id++)
            {
                _replicas.Add(BenchCluster.Launch(typeof(ProtocolCluster).Assembly,
                    [ServeName, protocol.Name, Directory.Path, $"{id}"]));
            }
            if (_replicas.Exists(replica => replica.StandardOutput.ReadLine() is null))
            {
                throw new BenchException($"a replica of {protocol.Name} did not start");
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public ClusterDirectory Directory { get; }

    /// <summary>The entry point of a replica's process.</summary>
    public static System.CommandLine.Command ServeCommand()
    {
        Argument<string> name = new("PROTOCOL"), path = new("CLUSTER");
        Argument<int> id = new("ID");
        var serve = new System.CommandLine.Command(ServeName, "One replica of a compared protocol.") { name, path, id };
        serve.Hidden = true;
        serve.SetAction(parsed =>
        {
            using var loop = new EventLoop();
            using var node = new UdpNode(loop, Protocol.Named(parsed.GetValue(name)!),
                new ClusterDirectory(parsed.GetValue(path)!), parsed.GetValue(id));
            // The input ends when the benchmark does, even if it is killed.
            _ = Task.Run(() =>
            {
                Console.In.ReadToEnd();
                loop.Stop();
            });
            Console.WriteLine("begun");
            loop.Run();
        });
        return serve;
    }

    public void Dispose()
    {
        foreach (Process replica in _replicas)
        {
            replica.Kill();
            replica.WaitForExit();
            replica.Dispose();
        }
        _owned.Dispose();
    }
}

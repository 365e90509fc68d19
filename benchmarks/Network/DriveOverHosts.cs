using System.Diagnostics;
using System.Text.Json;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Supervisor;

namespace BfsBench;

/// <summary>
/// A drive set up as in docs/operate/operating.md: four replicas on separate hosts, a mount on a fifth, and a sixth as
/// a spare. The hosts share this machine's files, including the cluster directory.
/// </summary>
internal sealed class DriveOverHosts : IDisposable
{
    /// <summary>The host that mounts the drive; the replicas have those before it.</summary>
    public const int ClientHost = 4;

    private const int SpareHost = ClientHost + 1;

    private readonly string _program;

    /// <summary>Disposed before the network, which releases any process that is blocked on the drive.</summary>
    private readonly Scratch _scratch;

    /// <param name="change">What is to be different in the cluster file; null for nothing.</param>
    /// <param name="hosts">As "bfs cluster init --host" takes them; null for IPv4 addresses.</param>
    /// <param name="clients">How many mounts there can be; null for the default.</param>
    /// <param name="program">The bfs command; null for this project's.</param>
    /// <param name="isBridged">Without a <see cref="Wire"/>.</param>
    public DriveOverHosts(Func<ClusterConfig, ClusterConfig>? change = null, string? hosts = null, int? clients = null,
        string? program = null, bool isBridged = false)
    {
        Network = new HostNetwork(SpareHost + 1, isBridged);
        _scratch = new Scratch("hosts");
        _program = program ?? Project.BfsProgram;
        try
        {
            Bfs(0, ["cluster", "init", "--size", "4G", "--port", "7000", "--host",
                hosts ?? string.Join(',', Enumerable.Range(0, ClientHost).Select(HostNetwork.AddressOf)),
                .. clients is null ? [] : (string[])["--clients", $"{clients}"]]);
            string file = new ClusterDirectory(_scratch.In("home")).ClusterFile;
            ClusterConfig config = ClusterFile.Read(file) with { WatchdogSeconds = 0 };
            ClusterFile.Write(file, change is null ? config : change(config));
            for (int i = 0; i < ClientHost; i++)
            {
                Bfs(i, "cluster", "start");
            }
            MountPoint = _scratch.Make("drive");
            Bfs(ClientHost, "mount", MountPoint);
        }
        catch (Exception)
        {
            Dispose();
            throw;
        }
    }

    public string MountPoint { get; }

    public HostNetwork Network { get; }

    public IEnumerable<int> Processes => _scratch.Processes;

    public Wire Wire => Network.Wire;

    /// <summary>Mounts the drive once more on the client's host, as the client with this index.</summary>
    public string AddMount(int index)
    {
        string mountPoint = _scratch.Make($"drive{index}");
        Bfs(ClientHost, "mount", "--client", $"{Limits.FirstClientId + index}", mountPoint);
        return mountPoint;
    }

    /// <summary>A file beside the drive, on this machine.</summary>
    public string Beside(string name) => _scratch.In(name);

    /// <summary>What "bfs status --json" says on the client's host.</summary>
    public JsonElement Status() => JsonElement.Parse(Bfs(ClientHost, "status", "--json"));

    /// <summary>The highest number of view changes at any replica.</summary>
    public long ViewChanges() => ViewChangesIn(Status());

    public static long ViewChangesIn(JsonElement status) => status.GetProperty("replicas").EnumerateArray()
        .Max(r => r.GetProperty("viewChanges") is { ValueKind: JsonValueKind.Number } n ? n.GetInt64() : 0);

    /// <summary>Replaces the address of the client's host.</summary>
    public void MoveClient() => Network.Move(ClientHost);

    /// <summary>Replaces a lost host and its key with the spare, and returns when the cluster is healthy.</summary>
    public void ReplaceHost(int replica)
    {
        var cluster = new ClusterDirectory(_scratch.In("home"));
        var id = new ReplicaId(replica);
        Bfs(replica, "replica", "stop", $"{replica}");
        Directory.Delete(cluster.Replica(id), recursive: true);
        Bfs(ClientHost, "replica", "replace", $"{replica}", "--host", HostNetwork.AddressOf(SpareHost));
        var other = new ClusterDirectory(_scratch.Make("spare"));
        Directory.CreateDirectory(other.Keys);
        Directory.CreateDirectory(other.Members);
        File.Copy(cluster.ClusterFile, other.ClusterFile);
        File.Move(cluster.ReplicaKey(id), other.ReplicaKey(id));
        foreach (string change in Directory.GetFiles(cluster.Members))
        {
            File.Copy(change, Path.Combine(other.Members, Path.GetFileName(change)));
        }
        Bfs(SpareHost, "replica", "start", $"{replica}", "--cluster", other.Path);
        Bfs(ClientHost, "status", "--wait", "120");
    }

    /// <summary>The command on one of the hosts; its output.</summary>
    public string Bfs(int host, params string[] arguments)
    {
        string[] command = [.. ProgramFile.Command(_program), .. arguments];
        ProcessStartInfo start = Network.On(host, command[0], command[1..]);
        start.Environment["BFS_HOME"] = _scratch.In("home");
        return ChildProgram.Run(start);
    }

    public void Dispose()
    {
        // Kills the processes and unmounts; the cluster's state is discarded.
        _scratch.Dispose();
        Network.Dispose();
    }
}

using System.Buffers.Binary;
using System.Net;
using System.Security.Cryptography;
using System.Text;
using BfsCore.Model.Configuration;
using BfsCore.Net.Datagrams;
using BfsCore.Platform;

namespace BfsCore.Hosting;

/// <summary>A cluster whose replicas all run on this machine, for developing and testing services.</summary>
public static class LocalCluster
{
    private const int LowestPort = 7000;
    private const int PortStep = 100;

    /// <summary>Up to port 26 999, below the kernel's ephemeral ports.</summary>
    private const int PortRanges = 200;

    private static readonly TimeSpan CreationTimeout = TimeSpan.FromSeconds(30);
    private static readonly Lock s_founding = new();

    /// <summary>
    /// Creates a cluster unless one exists. Several processes may call it concurrently, such as replicas that are
    /// started together.
    /// </summary>
    /// <param name="directory">Holds its keys, its cluster file and its replicas' files.</param>
    /// <param name="plan">Its parameters, except that free ports are chosen. Null: four replicas, 1 GiB.</param>
    /// <exception cref="ClusterFileException">
    /// The plan is inconsistent, the cluster file is damaged, or the cluster tolerates other faults than the plan.
    /// </exception>
    /// <exception cref="IOException">A file cannot be written.</exception>
    public static ClusterConfig Ensure(string directory, ClusterPlan? plan = null)
    {
        var cluster = new ClusterDirectory(directory);
        FaultModel? wanted = plan?.Tolerates;
        plan ??= PlanFor(FaultModel.Byzantine);
        if (!OperatingSystem.IsLinux())
        {
            throw new PlatformNotSupportedException("replicas run on Linux");
        }
        lock (s_founding)
        {
            if (!File.Exists(cluster.ClusterFile))
            {
                ClusterFounder.MakePrivate(cluster.Path);
                Directory.CreateDirectory(cluster.Run);
                using ProcessLock turn = ProcessLock.TryTake(cluster.StartLock, CreationTimeout)
                    ?? throw new IOException($"{cluster.Path}: another process has been making this cluster for "
                        + $"{CreationTimeout.TotalSeconds} s");
                if (!File.Exists(cluster.ClusterFile))
                {
                    return ClusterFounder.Create(cluster, plan with { BasePort = FindPort(cluster, plan.Replicas) });
                }
            }
            ClusterConfig config = ClusterFile.Read(cluster.ClusterFile);
            return wanted is null || wanted == config.Tolerates ? config : throw new ClusterFileException(
                $"the cluster in {cluster.Path} was made with FaultModel.{config.Tolerates}, not {wanted}, and that "
                + "cannot change: choose another directory");
        }
    }

    /// <summary>The plan of the smallest cluster that tolerates one such fault, with 1 GiB.</summary>
    public static ClusterPlan PlanFor(FaultModel faults) =>
        new() { Tolerates = faults, Replicas = faults.MinReplicas(), ServiceStateBytes = 1L << 30 };

    /// <summary>
    /// Finds ports that are free now. The search starts at a hash of the directory, so that two clusters created while
    /// neither runs can later run together.
    /// </summary>
    private static int FindPort(ClusterDirectory cluster, int replicas)
    {
        int first = BinaryPrimitives.ReadUInt16LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(cluster.Path)));
        for (int i = 0; i < PortRanges; i++)
        {
            int port = LowestPort + ((first + i) % PortRanges * PortStep);
            if (Enumerable.Range(port, replicas).All(IsFree))
            {
                return port;
            }
        }
        throw new ClusterFileException($"there are no {replicas} free UDP ports in a row from {LowestPort} on");
    }

    private static bool IsFree(int port) => ReplicaAddresses.CanBindTo(new IPEndPoint(IPAddress.Loopback, port));
}

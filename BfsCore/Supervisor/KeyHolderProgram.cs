using System.Globalization;
using BfsCore.Hosting;
using BfsCore.Platform;
using BfsCore.Supervisor.KeyHolding;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>
/// The key holder's process: reads the key, reports readiness, and serves the process named on its standard input. If
/// that input closes, as when the monitor exits, it keeps serving its replica and exits with it.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class KeyHolderProgram
{
    public const string Ready = "ready";
    public const string Allow = "replica ";

    private const int SetDumpable = 4;

    /// <summary>How long to wait for a predecessor whose replica has just exited.</summary>
    private static readonly TimeSpan LockTimeout = TimeSpan.FromSeconds(10);

    public static void Run(ClusterDirectory directory, ReplicaId id, ILogger logger)
    {
        // Other processes of this user can neither trace it nor read its memory.
        _ = LibC.ControlProcess(SetDumpable, 0, 0, 0, 0);
        ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
        ReplicaStartException.RequireReplica(directory, config, id);
        string path = directory.KeyHolderLock(id);
        // Two holders with the same counter would issue values twice.
        using ProcessLock taken = ProcessLock.TryTake(path, LockTimeout) ?? throw new ReplicaStartException(
            $"a key holder runs already as process {ProcessLock.HolderOf(path)} ({path})");
        using FileSigner signer = FileSigner.ForReplica(directory, config, id);
        byte[] publicKey = config.Replicas[id.Value].PublicKey.ToArray();
        using var holder = new KeyHolder(directory.KeyHolderSocket(id), id, config.N, signer, publicKey, logger);
        Console.Out.WriteLine(Ready);
        Console.Out.Flush();
        new Thread(() => ReadNames(holder)) { IsBackground = true }.Start();
        holder.Run();
        File.Delete(directory.KeyHolderSocket(id));
    }

    private static void ReadNames(KeyHolder holder)
    {
        while (Console.In.ReadLine() is { } line)
        {
            if (line.StartsWith(Allow, StringComparison.Ordinal)
                && int.TryParse(line.AsSpan(Allow.Length), NumberStyles.None, CultureInfo.InvariantCulture,
                    out int pid))
            {
                holder.Allow(pid);
            }
        }
        holder.Close();
    }
}

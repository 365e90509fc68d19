using BfsCore.Hosting;
using BfsCore.Supervisor;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host.Programs;

/// <summary>The recovery monitor's process.</summary>
[SupportedOSPlatform("linux")]
internal static class MonitorProgram
{
    /// <summary>Runs until it is told to stop.</summary>
    /// <param name="manifestDigest">The manifest's expected digest, from the process that started this one.</param>
    public static void Run(ClusterDirectory directory, ReplicaId id, string? manifestDigest, ILogger logger)
    {
        ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
        ReplicaStartException.RequireReplica(directory, config, id);
        var program = new InstalledProgram(directory, id, InstalledProgram.OwnEntryFile);
        ProgramManifest manifest = ProgramManifest.TryRead(program.ManifestFile)
            ?? throw new ReplicaStartException(
                $"{program.ManifestFile}: missing or damaged; bfs replica start {id.Value} reinstalls the program");
        if (manifestDigest is not null && manifestDigest != manifest.Digest)
        {
            throw new ReplicaStartException($"{program.ManifestFile}: not the list of files that was installed");
        }
        var replica = new ReplicaInProcesses(directory, config, id, program, logger);
        var verifier = new ProgramVerifier(directory, id, program, manifest, logger);
        using var monitor = new MonitorHost(directory, config, id, replica, verifier, logger);
        monitor.RunAsync(start: false, vote: false, CancellationToken.None).GetAwaiter().GetResult();
    }
}

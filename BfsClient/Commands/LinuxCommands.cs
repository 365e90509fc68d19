using System.CommandLine;
using BfsClient.Commands.Clients;
using BfsClient.Commands.Cluster;
using BfsClient.Commands.Doctor;
using BfsClient.Commands.Encrypting;
using BfsClient.Commands.Events;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Members;
using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Monitoring;
using BfsClient.Commands.Mounts;
using BfsClient.Commands.Replicas;
using BfsClient.Commands.Rewriting;
using BfsClient.Commands.Service;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands;

/// <summary>Commands that work where replicas run, which is on Linux.</summary>
internal static class LinuxCommands
{
    private static readonly string[] s_names =
    [
        "cluster", "replica", "client", "quota", "recover", "recoveries", "service", "doctor", "metrics", "bench",
        "administrator", "sign", "invitation", "fsck", "rescue", "rewrite", "events", "encryption",
    ];

    /// <summary>The commands; on other systems, placeholders that explain their absence.</summary>
    public static IEnumerable<Command> Create() => OperatingSystem.IsLinux()
        ?
        [
            ClusterCommands.Create(), ReplicaCommands.Create(), ClientCommands.Create(), QuotaCommands.Create(),
            RecoveryCommands.Recover(), RecoveryCommands.List(), ServiceCommands.Create(), DoctorCommand.Create(),
            MetricsCommand.Create(), FaultCommands.Create(), BenchCommand.Create(), MountHelperCommands.Mount(),
            MountHelperCommands.Unmount(),
            AdministratorCommands.Create(), SignCommand.Create(), InvitationCommands.Create(),
            OfflineCommands.Fsck(), OfflineCommands.Rescue(), RewriteCommand.Create(), EventsCommand.Create(),
            EncryptionCommands.Create(),
        ]
        : s_names.Select(Missing);

    private static Command Missing(string name)
    {
        var command = new Command(name, "Only on Linux, where replicas run")
        {
            TreatUnmatchedTokensAsErrors = false,
            Hidden = true,
        };
        command.SetAction(int (_) => throw UsageError.Of(
            $"replicas run on Linux: use \"bfs {name}\" on one of their machines"));
        return command;
    }
}

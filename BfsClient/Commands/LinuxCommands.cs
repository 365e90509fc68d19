using System.CommandLine;
using BfsClient.Commands.Clients;
using BfsClient.Commands.Cluster;
using BfsClient.Commands.Doctor;
using BfsClient.Commands.Encrypting;
using BfsClient.Commands.Events;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Members;
using BfsClient.Commands.Misbehavior;
using BfsClient.Commands.Mounts;
using BfsClient.Commands.Replicas;
using BfsClient.Commands.Rewriting;
using BfsClient.Commands.Service;
using BfsClient.Commands.Terminal;
using BfsClient.Dashboard;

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

    /// <summary>Encrypting and rewriting may need a grant, which no replica's machine should have.</summary>
    internal static string Advice(string name) => name is "encryption" or "rewrite"
        ? $"use \"bfs {name}\" on a Linux client that has the drive mounted. For encrypted directories, choose one "
            + "that runs no replica; \"bfs key --fingerprint\" here shows the fingerprint to compare for a grant"
        : $"replicas run on Linux: use \"bfs {name}\" on one of their machines";

    private static Command Missing(string name)
    {
        var command = new Command(name, "Only on Linux")
        {
            TreatUnmatchedTokensAsErrors = false,
            Hidden = true,
        };
        command.SetAction(int (_) => throw UsageError.Of(Advice(name)));
        return command;
    }
}

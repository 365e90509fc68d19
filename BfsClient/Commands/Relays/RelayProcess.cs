using System.Runtime.InteropServices;
using BfsClient.Commands.Terminal;
using BfsClient.Mount;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Net.Calls;
using BfsCore.Platform;
using BfsDrive.Sessions;
using Microsoft.Extensions.Logging;

namespace BfsClient.Commands.Relays;

/// <summary>Runs a relay: mounts the drive, serves it until it is unmounted, and records the outcome.</summary>
internal static class RelayProcess
{
    /// <summary>Of a relay that was unmounted and reports lost changes. A service must not mount again then.</summary>
    public const int LossExitCode = 4;

    /// <summary>A mount's source in the mount table is this, followed by the cluster's directory.</summary>
    public const string SourcePrefix = "bfs:";

    /// <summary>The cluster directory that a mount's source names; null with the option fsname.</summary>
    public static string? ClusterPathOf(string source) =>
        source.StartsWith(SourcePrefix + "/", StringComparison.Ordinal) ? source[SourcePrefix.Length..] : null;

    /// <param name="addPlace">See <see cref="MountPlaces.TakeAny"/>.</param>
    /// <param name="mounted">Called when the drive is usable, with the client identifier in use.</param>
    /// <exception cref="CommandException">The drive could not be mounted, or not everything was written at the
    /// end.</exception>
    public static void Run(RelayPlan plan, ILogger log, Func<int, ClusterConfig> addPlace, Action<ClientId> mounted)
    {
        ClusterConfig config = ClusterFile.Read(plan.Directory.ClusterFile);
        Directory.CreateDirectory(plan.Directory.Clients);
        if (OperatingSystem.IsLinux())
        {
            ZombieRelays.End(plan.Directory, config, plan.MountPoint);
        }
        bool isLive = plan.Mount.Snapshot is null;
        var places = new MountPlaces(plan.Directory, config);
        (ClientId client, ProcessLock held) =
            plan.Client is { } wanted ? places.Take(wanted) : places.TakeAny(addPlace, isLive);
        config = places.Members;
        using (held)
        using (RelayConnection connection = new(plan.Directory, config, client, log))
        {
            RunningRelay.RecordMount(plan.Directory, client, plan.MountPoint, plan.OptionText);
            MountOptions mount = plan.Mount;
            if (!OperatingSystem.IsWindows() && mount.Source == new MountOptions().Source)
            {
                mount = mount with { Source = SourcePrefix + plan.Directory.Path };
            }
            ChangeFile? saved = isLive ? ChangeFile.Open(plan.Directory, config, client) : null;
            foreach (ClientId other in ChangeFile.Owners(plan.Directory)
                .Intersect(ClientKeyFiles.Usable(plan.Directory, config).Select(one => one.Id)).Except([client]))
            {
                SendSavedChanges(plan, config, other, log);
            }
            using Relay relay = connection.CreateRelay(plan.MountPoint, mount, saved);
            log.LogDebug("client {Client} connects to {Replicas}", client.Value,
                string.Join(", ", config.Replicas.Select(replica => $"{replica.Host}:{replica.Port}")));
            log.LogDebug("mounting {Path} with {Options}", UserText.Of(plan.MountPoint), UserText.Of($"{mount}"));
            Check(relay.Mount());
            if (OperatingSystem.IsLinux() && MountTable.Find(plan.MountPoint) is { } entry)
            {
                RunningRelay.RecordDevice(plan.Directory, client, entry.Device);
            }
            RelayMonitor monitor =
                relay.CreateMonitor(new SessionTicket(client.Value, connection.Signer), new AccusationLog(log));
            monitor.Start();
            using RelayControl? control = Listen(plan.Directory, client, relay, monitor, connection.Warn);
            mounted(client);
            MountResult end = Serve(relay, connection.Warn);
            monitor.End();
            RunningRelay.RecordExit(plan.Directory, client, plan.MountPoint, end.Error);
            Check(end);
        }
    }

    /// <summary>Acts as another client of this machine, unless a mount does, until its changes have arrived.</summary>
    private static void SendSavedChanges(RelayPlan plan, ClusterConfig config, ClientId client, ILogger log)
    {
        using ProcessLock? held = ProcessLock.TryTake(plan.Directory.ClientLock(client));
        if (held is null)
        {
            return;
        }
        using RelayConnection connection = new(plan.Directory, config, client, log);
        using Relay relay = connection.CreateRelay(plan.MountPoint, new MountOptions(),
            new ChangeFile(ChangeFile.PathOf(plan.Directory, client)));
        if (relay.Connect() is { Succeeded: false } failure)
        {
            connection.Warn($"the saved changes of client {client.Value} are still unsent: {failure.Error}");
        }
    }

    /// <summary>The drive works without, as where the cluster's directory cannot hold a socket.</summary>
    private static RelayControl? Listen(ClusterDirectory directory, ClientId client, Relay relay, RelayMonitor monitor,
        Action<string> warn)
    {
        try
        {
            return new RelayControl(ControlEndpoint.Of(directory, client, Environment.ProcessId), relay.RequestUnmount,
                monitor.SnapshotAsync, relay.InvokeAsync);
        }
        catch (IOException e)
        {
            warn($"bfs top and bfs snapshot cannot reach this mount: {e.Message}");
            return null;
        }
    }

    private static MountResult Serve(Relay relay, Action<string> warn)
    {
        int asked = 0;
        var ended = new TaskCompletionSource();
        void Stop()
        {
            // A second signal unmounts lazily.
            bool lazy = Interlocked.Increment(ref asked) > 1;
            relay.RequestUnmount(lazy, result =>
            {
                if (!result.Succeeded)
                {
                    warn(result.Error + "; a second signal unmounts all the same");
                }
            });
        }
        // The console is closing or Windows is shutting down: the process is killed when this returns.
        void UnmountBeforeKill()
        {
            relay.RequestUnmount(lazy: true);
            ended.Task.Wait();
        }
        using var signals = new StopSignals(signal =>
            (OperatingSystem.IsWindows() && signal == PosixSignal.SIGTERM ? UnmountBeforeKill : (Action)Stop)());
        using PosixSignalRegistration? closing = OperatingSystem.IsWindows()
            ? PosixSignalRegistration.Create(PosixSignal.SIGHUP, _ => UnmountBeforeKill()) : null;
        MountResult end = relay.Run();
        ended.SetResult();
        return end;
    }

    private static void Check(MountResult result)
    {
        if (!result.Succeeded)
        {
            throw new CommandException(result.Error) { ExitCode = result.IsLoss ? LossExitCode : 1 };
        }
    }
}

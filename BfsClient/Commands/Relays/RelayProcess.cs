using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsClient.Commands.Terminal;
using BfsClient.Mount;
using BfsClient.Mount.Fuse;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.Logging;
using BfsCore.Hosting.Net;
using BfsCore.Hosting.Sessions;
using Microsoft.Extensions.Logging;

namespace BfsClient.Commands.Relays;

/// <summary>Runs a relay: mounts the drive, serves it until it is unmounted, and records the outcome.</summary>
internal static class RelayProcess
{
    /// <summary>Of a relay that was unmounted and reports lost changes. A service must not mount again then.</summary>
    public const int LossExitCode = 4;

    /// <summary>A mount's source in the mount table is this, followed by the cluster's directory.</summary>
    public const string SourcePrefix = "bfs:";

    /// <summary>Most programs are woken and make their next system call within this, on virtual machines too.</summary>
    private const long LingerMicros = 100;

    /// <summary>The cluster directory that a mount's source names; null with the option fsname.</summary>
    public static string? ClusterPathOf(string source) =>
        source.StartsWith(SourcePrefix + "/", StringComparison.Ordinal) ? source[SourcePrefix.Length..] : null;

    /// <param name="addPlace">See <see cref="MountPlaces.TakeAny"/>.</param>
    /// <param name="mounted">Called when the drive is usable, with the client identifier in use.</param>
    /// <exception cref="CommandException">The drive could not be mounted, or not everything was written at the
    /// end.</exception>
    public static void Run(RelayPlan plan, ILogger log, Func<int, ClusterConfig> addPlace, Action<ClientId> mounted)
    {
        // The relay's warnings record conflicts and lost locks, so no log level hides them.
        void Warn(string line) => log.LogWarning(TextLogger.Essential, "{Text}", UserText.Of(line));

        ClusterConfig config = ClusterFile.Read(plan.Directory.ClusterFile);
        Directory.CreateDirectory(plan.Directory.Clients);
        if (OperatingSystem.IsLinux())
        {
            ZombieRelays.End(plan.Directory, config, plan.MountPoint);
        }
        var places = new MountPlaces(plan.Directory, config);
        (ClientId client, ProcessLock held) =
            plan.Client is { } wanted ? places.Take(wanted) : places.TakeAny(addPlace);
        config = places.Members;
        using (held)
        using (FileSigner signer = FileSigner.ForClient(plan.Directory, config, client))
        using (var loop = new EventLoop { LingerMicros = LingerMicros })
        using (UdpTransport transport = UdpTransport.ForClient(config))
        {
            RunningRelay.RecordMount(plan.Directory, client, plan.MountPoint, plan.OptionText);
            var invoker = new ClusterInvoker(loop, config, client, transport, new KeyExchange(config, signer),
                plan.Mount.SoftTimeoutMillis * 1000)
            {
                MembersChanged = change =>
                {
                    MemberFiles.Keep(plan.Directory, change);
                    log.LogInformation("signed change {Number}: {Kind}{Member}", change.Number, change.Kind,
                        change.Principal < 0 ? "" : $" of member {change.Principal}");
                },
            };
            ClientInfo self = config.FindClient(client)!;
            MountOptions mount = plan.Mount;
            if (OperatingSystem.IsWindows())
            {
                mount = NameUser(mount, self);
            }
            else if (mount.Source == new MountOptions().Source)
            {
                mount = mount with { Source = SourcePrefix + plan.Directory.Path };
            }
            var options = new RelayOptions(plan.MountPoint, mount)
            {
                VolumeSerial = SerialOf(config),
                Users = self.AllowedUids,
                Rights = self.RootSquash || self.IsLimited || self.IsConfined ? self : null,
                SilenceSeconds = self.SilenceSeconds,
                ChangeStore = mount.Snapshot is null ? ChangeFile.Open(plan.Directory, config, client) : null,
                Key = new(self.PublicKey.ToArray(), signer) { BeforeUnlock = CoreDumps.ExcludeMemory },
            };
            using var relay = new Relay(invoker, loop, options)
            {
                KeyCounter = signer.Counter,
                Warn = Warn,
                NoteConflict = text => ListConflict(plan.Directory, client, text, Warn),
                Inform = line => log.LogInformation("{Text}", UserText.Of(line)),
            };
            log.LogDebug("client {Client} connects to {Replicas}", client.Value,
                string.Join(", ", config.Replicas.Select(replica => $"{replica.Host}:{replica.Port}")));
            log.LogDebug("mounting {Path} with {Options}", UserText.Of(plan.MountPoint), UserText.Of($"{mount}"));
            Check(relay.Mount());
            if (OperatingSystem.IsLinux() && MountTable.Find(plan.MountPoint) is { } entry)
            {
                RunningRelay.RecordDevice(plan.Directory, client, entry.Device);
            }
            RelayMonitor monitor = relay.CreateMonitor(new SessionTicket(client.Value, signer), new AccusationLog(log));
            monitor.Start();
            using RelayControl? control = Listen(plan.Directory, client, relay, monitor, Warn);
            mounted(client);
            MountResult end = Serve(relay, Warn);
            monitor.End();
            RunningRelay.RecordExit(plan.Directory, client, plan.MountPoint, end.Error);
            Check(end);
        }
    }

    private static void ListConflict(ClusterDirectory directory, ClientId client, string text, Action<string> warn)
    {
        try
        {
            ConflictList.Add(directory, client, DateTimeOffset.UtcNow, UserText.Of(text));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            warn($"bfs status will not name that conflict: {e.Message}");
        }
    }

    /// <summary>A client that is restricted to some users acts as the first, unless the options name one.</summary>
    private static MountOptions NameUser(MountOptions mount, ClientInfo client) =>
        mount.Uid is null && client.AllowedUids.Count > 0 ? mount with { Uid = client.AllowedUids[0] } : mount;

    /// <summary>The same number for the same cluster, wherever it is mounted.</summary>
    private static uint SerialOf(ClusterConfig config)
    {
        Span<byte> identity = stackalloc byte[Digest.SizeBytes];
        config.Identity().Write(identity);
        return BinaryPrimitives.ReadUInt32LittleEndian(identity);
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

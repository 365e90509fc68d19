using System.Buffers.Binary;
using BfsClient.Commands.Terminal;
using BfsClient.Mount;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Platform;
using BfsCore.Platform.Logging;
using Microsoft.Extensions.Logging;

namespace BfsClient.Commands.Relays;

/// <summary>One client's key, event loop and sockets, for a relay. Its user holds the client's lock.</summary>
internal sealed class RelayConnection(ClusterDirectory directory, ClusterConfig config, ClientId client, ILogger log)
    : IDisposable
{
    /// <summary>Most programs are woken and make their next system call within this, on virtual machines too.</summary>
    private const long LingerMicros = 100;

    public FileSigner Signer { get; } = FileSigner.ForClient(directory, config, client);

    private EventLoop Loop { get; } = new() { LingerMicros = LingerMicros };

    private UdpTransport Transport { get; } = UdpTransport.ForClient(config);

    /// <param name="store">Null for a snapshot.</param>
    public Relay CreateRelay(string mountPoint, MountOptions mount, IChangeStore? store)
    {
        var invoker = new ClusterInvoker(Loop, config, client, Transport, new KeyExchange(config, Signer),
            mount.SoftTimeoutMillis * 1000)
        {
            MembersChanged = change =>
            {
                MemberFiles.Keep(directory, change);
                log.LogInformation("signed change {Number}: {Kind}{Member}", change.Number, change.Kind,
                    change.Principal < 0 ? "" : $" of member {change.Principal}");
            },
        };
        ClientInfo self = config.FindClient(client)!;
        var options = new RelayOptions(mountPoint, OperatingSystem.IsWindows() ? NameUser(mount, self) : mount)
        {
            VolumeSerial = SerialOf(config),
            Users = self.AllowedUids,
            Rights = self.RootSquash || self.IsLimited || self.IsConfined ? self : null,
            SilenceSeconds = self.SilenceSeconds,
            ChangeStore = store,
            Pins = new PinFiles(directory),
            Key = new(self.PublicKey.ToArray(), Signer) { BeforeUnlock = CoreDumps.ExcludeMemory },
        };
        return new Relay(invoker, Loop, options)
        {
            KeyCounter = Signer.Counter,
            Warn = Warn,
            NoteConflict = ListConflict,
            Inform = line => log.LogInformation("{Text}", UserText.Of(line)),
        };
    }

    /// <summary>The relay's warnings record conflicts and lost locks, so no log level hides them.</summary>
    public void Warn(string line) => log.LogWarning(TextLogger.Essential, "{Text}", UserText.Of(line));

    public void Dispose()
    {
        Transport.Dispose();
        Loop.Dispose();
        Signer.Dispose();
    }

    private void ListConflict(string text)
    {
        try
        {
            ConflictList.Add(directory, client, DateTimeOffset.UtcNow, UserText.Of(text));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Warn($"bfs status will not name that conflict: {e.Message}");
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
}

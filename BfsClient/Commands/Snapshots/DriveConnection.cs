using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsDrive.Protocol;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Snapshots;

internal delegate void Arguments(ref WireWriter writer);

/// <summary>An operation without its caller, who depends on the client that sends it.</summary>
internal readonly record struct DriveCall(FileOp Op, Arguments Arguments)
{
    private const int MaxBytes = 8192;

    public static DriveCall On(FileOp op, FileHandle file) => new(op, (ref writer) => writer.Handle(file));

    public static DriveCall On(FileOp op, FileHandle file, byte[] name) => new(op, (ref writer) =>
    {
        writer.Handle(file);
        writer.Name(name);
    });

    /// <summary>A Read or Readdir of as much as fits a result.</summary>
    public static DriveCall From(FileOp op, FileHandle file, ulong position) => new(op, (ref writer) =>
    {
        writer.Handle(file);
        writer.U64(position);
        writer.U32(FileLimits.MaxTransferBytes);
    });

    public byte[] Encode(Credentials caller)
    {
        byte[] bytes = new byte[MaxBytes];
        WireWriter writer = new(bytes);
        caller.Write(ref writer, Op);
        Arguments(ref writer);
        return bytes[..writer.Length];
    }
}

/// <summary>
/// A command's way to the drive: through a mount of this machine, which flushes first and keeps its delegation, or
/// else as a client of its own. If the mount ends, the next way takes over.
/// </summary>
internal sealed class DriveConnection : IDisposable
{
    private static readonly TimeSpan s_firstTimeout = TimeSpan.FromSeconds(20);

    /// <summary>Outlasts view changes and the flush of a mount's buffers.</summary>
    private static readonly TimeSpan s_timeout = TimeSpan.FromMinutes(2);

    private readonly ClusterConfig _config;
    private readonly RunningRelay[] _mounts;
    private readonly Queue<RunningRelay> _relays;
    private OwnClient? _own;
    private bool _hasAnswered;

    /// <param name="preferred">The mount to try first, unless it is confined and another is not.</param>
    public DriveConnection(ClusterDirectory directory, ClientId? preferred = null)
    {
        (Directory, _config) = (directory, ClusterFile.Read(directory.ClusterFile));
        _mounts = [.. RunningRelay.All(directory, _config).Where(r => Path.IsPathRooted(r.MountPoint))];
        _relays = new(_mounts.OrderBy(relay => _config.FindClient(relay.Client) is { IsConfined: true })
            .ThenBy(relay => relay.Client != preferred)
            .ThenBy(relay => relay.Snapshot is not null)
            .ThenBy(relay => _config.FindClient(relay.Client) is { RootSquash: true } or { IsLimited: true }));
    }

    public ClusterDirectory Directory { get; }

    /// <summary>Where this machine has the drive mounted.</summary>
    public IReadOnlyList<string> MountPoints => [.. _mounts.Select(relay => relay.MountPoint)];

    /// <summary>The mounts whose directory of the drive is known.</summary>
    public IReadOnlyList<DriveMount> Mounts => DriveMount.Of(_mounts, _config);

    /// <summary>The directory to which the client that has answered is confined; empty if it is not.</summary>
    public string Confinement { get; private set; } = "";

    public bool HasClientKey => ClientKeyFiles.Usable(Directory, _config).Length > 0;

    public IEnumerable<SnapshotMount> SnapshotMounts => _mounts.Where(relay => relay.Snapshot is not null)
        .Select(relay => new SnapshotMount(relay.Snapshot, Environment.MachineName, relay.MountPoint));

    /// <summary>Where it has snapshots mounted, apart from this one.</summary>
    public IReadOnlyList<string> MountPointsOfSnapshotsBut(string name) =>
        [.. _mounts.Where(relay => (relay.Snapshot ?? name) != name).Select(relay => relay.MountPoint)];

    public RawReply Invoke(DriveCall call) => Invoke([call])[0];

    /// <summary>Sends operations concurrently.</summary>
    /// <exception cref="CommandException">There is no result.</exception>
    public RawReply[] Invoke(IReadOnlyList<DriveCall> calls)
    {
        try
        {
            RawReply[] replies = Send(calls, _hasAnswered ? s_timeout : s_firstTimeout);
            _hasAnswered = true;
            return replies;
        }
        catch (TimeoutException e)
        {
            throw new CommandException($"{e.Message}; see \"bfs status\"" + (!_hasAnswered ? ""
                : ". What was requested may still happen, as \"bfs snapshot list\" will show"), e);
        }
    }

    public void Dispose() => _own?.Dispose();

    private static byte[][] Encode(IReadOnlyList<DriveCall> calls, ClientInfo client)
    {
        Credentials caller = CommandUser.Of(client);
        return [.. calls.Select(call => call.Encode(caller))];
    }

    /// <summary>A confined client takes its own directory for the root, so it cannot continue for another.</summary>
    private ClientInfo Use(ClientInfo client)
    {
        if (_hasAnswered && client.Subdirectory != Confinement)
        {
            throw new CommandException("the mount that this command used has ended, and the next client sees another "
                + "part of the drive. Mount it again; \"bfs snapshot list\" shows whether a request has arrived");
        }
        Confinement = client.Subdirectory;
        return client;
    }

    private RawReply[] Send(IReadOnlyList<DriveCall> calls, TimeSpan timeout)
    {
        for (; _relays.TryPeek(out RunningRelay? relay); _relays.Dequeue())
        {
            byte[][] operations = Encode(calls, Use(_config.FindClient(relay.Client)!));
            try
            {
                if (RelayControl.AskToInvoke(relay.Endpoint, operations, timeout) is { } replies)
                {
                    return replies;
                }
            }
            catch (UnauthorizedAccessException)
            {
                // Another user's mount.
                continue;
            }
            if (!operations.All(RawReply.IsRepeatable))
            {
                throw new CommandException($"the mount on {relay.MountPoint} has ended meanwhile; \"bfs snapshot "
                    + "list\" shows whether the request has arrived");
            }
        }
        _own ??= new OwnClient(Directory, _config);
        return _own.Invoke(Encode(calls, Use(_own.Client)), timeout);
    }
}

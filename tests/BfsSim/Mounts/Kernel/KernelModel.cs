using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

/// <summary>
/// The FUSE client of Linux for one mount, as far as it decides what programs see: docs/internals/mount-simulation.md
/// lists what it has and lacks. This class takes what the relay writes to the device.
/// </summary>
internal sealed class KernelModel : IFuseReplies
{
    /// <summary>The model behaves as if all of these were agreed.</summary>
    private const FuseInitFlags Assumed = FuseInitFlags.AsyncRead | FuseInitFlags.AtomicTruncate
        | FuseInitFlags.PosixLocks | FuseInitFlags.FlockLocks | FuseInitFlags.AutoInvalidateData
        | FuseInitFlags.DoReadDirPlus | FuseInitFlags.ParallelDirOps | FuseInitFlags.InitExt
        | FuseInitFlags.HasExpireOnly | FuseInitFlags.DirectIoAllowMmap;

    private readonly InodeCache _inodes;
    private readonly SimRandom _random;
    private readonly Dictionary<uint, KernelThread> _threads = [];

    public KernelModel(Scheduler scheduler, SimRandom random)
    {
        (Scheduler, _random) = (scheduler, random);
        Connection = new FuseConnection(scheduler);
        _inodes = new InodeCache(scheduler, Connection, random);
        Paths = new PathCalls(scheduler, Connection, _inodes, new DentryCache(Connection, _inodes));
        Files = new FileCalls(scheduler, Connection, _inodes);
    }

    public Scheduler Scheduler { get; }

    public FuseConnection Connection { get; }

    public PathCalls Paths { get; }

    public FileCalls Files { get; }

    public async Task InitAsync()
    {
        FuseInitIn init = new()
        {
            Major = FuseConstants.Major,
            Minor = 45,
            MaxReadahead = 128 << 10,
            Flags = (uint)((ulong)Assumed & uint.MaxValue),
        };
        FuseReply reply = await Connection.CallAsync(new KernelThread(0), FuseOpcode.Init, 0,
            [.. Bytes(init), .. Bytes((uint)((ulong)Assumed >> 32))]);
        SimulationException.Require(!reply.Failed && reply.As<FuseInitOut>().Flags == init.Flags,
            "the relay does not agree to the FUSE flags that the kernel's model assumes");
    }

    public KernelThread NewThread(uint pid) =>
        _threads[pid] = new KernelThread(pid) { RestartsCalls = _random.PerMille(700) };

    public bool IsKilled(uint pid) => _threads.GetValueOrDefault(pid) is { IsKilled: true };

    /// <summary>A write by the relay's event loop, which must never wait for a lock of the kernel.</summary>
    public void Send(ReadOnlySpan<byte> message)
    {
        FuseOutHeader header = MemoryMarshal.Read<FuseOutHeader>(message);
        if (header.Unique != 0)
        {
            Connection.Answer(message);
            return;
        }
        FuseNotifyInvalidateInodeOut body = MemoryMarshal.Read<FuseInvalidation>(message).Body;
        SimulationException.Require(header.Error == FuseConstants.NotifyInvalidateInode && body.Offset < 0,
            $"the relay's event loop sends notification {header.Error}, which may block or is not modelled");
        Connection.Tally.Add("invalidations of attributes");
        Connection.Trace?.Invoke($"invalidates attributes of {body.NodeId:x}");
        if (_inodes.Find(body.NodeId) is { } inode)
        {
            _inodes.Invalidate(inode, Stale.All);
        }
    }

    /// <summary>
    /// The thread of <see cref="PageInvalidation"/>: it invalidates an inode with its pages, waiting for their locks,
    /// and then raises the size with a STORE whose data cannot be read.
    /// </summary>
    public async Task InvalidatePagesAsync(ulong node, long leastSize)
    {
        await Scheduler.YieldAsync();
        Connection.Tally.Add("invalidations of pages");
        Connection.Trace?.Invoke($"invalidates pages of {node:x}");
        if (_inodes.Find(node) is not { } inode)
        {
            return;
        }
        inode.References++;
        _inodes.Invalidate(inode, Stale.All);
        await Scheduler.PreemptAsync();
        await _inodes.Pages.InvalidateAsync(inode);
        await Scheduler.PreemptAsync();
        if (leastSize > inode.Size)
        {
            Connection.Trace?.Invoke($"extends {node:x} to {leastSize}");
            _inodes.Invalidate(inode, Stale.Size | Stale.Times);
            inode.Size = leastSize;
        }
        if (leastSize > 0)
        {
            (await _inodes.Pages.GrabAsync(inode, (leastSize - 1) / Page.Bytes)).Lock.Unlock();
        }
        _inodes.Put(inode);
        await Scheduler.YieldAsync();
    }

    /// <summary>Memory is short: some names and pages go, and with them inodes.</summary>
    public async Task ReclaimAsync()
    {
        foreach (Inode inode in _inodes.All.Where(_ => _random.PerMille(500)).ToList().Where(i => i.References > 0))
        {
            inode.References++;
            inode.Children.Values.Where(d => d.Inode.References == 1 && d.Inode.Children.Count == 0).ToList()
                .ForEach(_inodes.Drop);
            await _inodes.Pages.InvalidateAsync(inode);
            _inodes.Put(inode);
        }
    }
}

using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Fuse;
using static BfsSim.Mounts.Kernel.FuseMessage;

namespace BfsSim.Mounts.Kernel;

/// <summary>
/// The FUSE client of Linux for one mount, as far as it decides what programs see: docs/mount-simulation.md lists what
/// it has and lacks. This class takes what the relay writes to the device.
/// </summary>
internal sealed class KernelModel : IFuseReplies
{
    private const int NotifyInvalidateEntry = 3, NotifyIncrementEpoch = 8;

    /// <summary>The model behaves as if all of these were agreed.</summary>
    private const FuseInitFlags Assumed = FuseInitFlags.AsyncRead | FuseInitFlags.AtomicTruncate
        | FuseInitFlags.PosixLocks | FuseInitFlags.FlockLocks | FuseInitFlags.AutoInvalidateData
        | FuseInitFlags.DoReadDirPlus | FuseInitFlags.ParallelDirOps | FuseInitFlags.InitExt
        | FuseInitFlags.HasExpireOnly;

    private readonly InodeCache _inodes;
    private readonly DentryCache _names;
    private readonly SimRandom _random;
    private readonly Dictionary<uint, KernelThread> _threads = [];

    public KernelModel(Scheduler scheduler, SimRandom random)
    {
        (Scheduler, _random) = (scheduler, random);
        Connection = new FuseConnection(scheduler);
        _inodes = new InodeCache(scheduler, Connection, random);
        _names = new DentryCache(Connection, _inodes);
        Paths = new PathCalls(scheduler, Connection, _inodes, _names);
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
        if (MemoryMarshal.Read<FuseOutHeader>(message).Unique != 0)
        {
            Connection.Answer(message);
            return;
        }
        Task notified = NotifyAsync(message.ToArray());
        SimulationException.Require(notified.IsCompleted,
            "the relay's event loop waits for a lock of the kernel, whose holder may be waiting for the relay");
        notified.GetAwaiter().GetResult();
    }

    /// <summary>The write of a notification. It returns when the kernel has acted on it.</summary>
    public async Task NotifyAsync(byte[] message)
    {
        int code = MemoryMarshal.Read<FuseOutHeader>(message).Error;
        FuseReply body = new(default, message[Unsafe.SizeOf<FuseOutHeader>()..]);
        Connection.Tally.Add($"FUSE notification {code}");
        if (code == NotifyIncrementEpoch)
        {
            _names.Epoch++;
            return;
        }
        if (_inodes.Find(body.As<ulong>()) is not { } inode)
        {
            return;
        }
        Connection.Trace?.Invoke($"is notified: {code} for {inode.Node:x}, {body.As<long>(sizeof(ulong))}");
        inode.References++;
        await (code switch
        {
            FuseConstants.NotifyInvalidateInode => InvalidateAsync(inode, body.As<FuseNotifyInvalidateInodeOut>()),
            NotifyInvalidateEntry => InvalidateEntryAsync(inode, body),
            FuseConstants.NotifyStore => StoreAsync(inode, body),
            _ => throw new SimulationException($"the kernel's model lacks notification {code}"),
        });
        _inodes.Put(inode);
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

    private Task InvalidateAsync(Inode inode, FuseNotifyInvalidateInodeOut range)
    {
        _inodes.Invalidate(inode, Stale.All);
        return range.Offset < 0 ? Task.CompletedTask : _inodes.Pages.InvalidateAsync(inode, range.Offset / Page.Bytes,
            range.Length <= 0 ? long.MaxValue : (range.Offset + range.Length - 1) / Page.Bytes);
    }

    private async Task InvalidateEntryAsync(Inode directory, FuseReply body)
    {
        const int lengthAt = 8, flagsAt = 12, nameAt = 16, expireOnly = 1;
        string name = Encoding.UTF8.GetString(body.Body, nameAt, body.As<int>(lengthAt));
        using KernelLock locked = await directory.Lock.LockAsync();
        if (directory.Children.TryGetValue(name, out Dentry? dentry))
        {
            (directory.Stale, dentry.ValidUntilMicros) = (Stale.All, 0);
            if ((body.As<int>(flagsAt) & expireOnly) == 0)
            {
                _inodes.Drop(dentry);
            }
        }
    }

    /// <summary>Of data within one page.</summary>
    private async Task StoreAsync(Inode inode, FuseReply body)
    {
        FuseNotifyStoreOut store = body.As<FuseNotifyStoreOut>();
        (long offset, long end) = ((long)store.Offset, (long)store.Offset + store.Size);
        if (end > inode.Size)
        {
            _inodes.Invalidate(inode, Stale.Size | Stale.Times);
            inode.Size = end;
        }
        Page page = await _inodes.Pages.GrabAsync(inode, offset / Page.Bytes);
        using KernelLock locked = page.Lock;
        body.Body.AsSpan(Unsafe.SizeOf<FuseNotifyStoreOut>()).CopyTo(page.Data.AsSpan((int)(offset % Page.Bytes)));
        page.IsUpToDate |= offset % Page.Bytes == 0 && (store.Size == Page.Bytes || end == inode.Size);
    }
}

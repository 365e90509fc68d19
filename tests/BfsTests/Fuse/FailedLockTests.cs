using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.KernelMount;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>A lock call that meets an internal error must not keep later calls on its file waiting.</summary>
public sealed class FailedLockTests : IDisposable
{
    private const uint Exclusive = 1;
    private const uint Unlocked = 2;

    private readonly KernelMount _mount = new();
    private readonly ulong _file;
    private readonly ulong _handle;

    public FailedLockTests()
    {
        _mount.Log.ExpectsInternalErrors = true;
        _mount.MakeElsewhere(Root, "f", "text");
        _file = _mount.LookUp(Root, "f");
        _handle = _mount.Open(_file, ReadWrite);
    }

    public void Dispose() => _mount.Dispose();

    [Theory]
    [InlineData(Exclusive, true)]
    [InlineData(Exclusive, false)]
    [InlineData(Unlocked, true)]
    [InlineData(Unlocked, false)]
    public void The_file_can_be_locked_again(uint type, bool inInvalidation)
    {
        Assert.Equal(Errno.Ok, type == Unlocked ? Lock(Exclusive) : Errno.Ok);
        _mount.WriteElsewhere(_file, 0, "other");
        Func<FileHandle, ulong, ValueTask> invalidate = _mount.Kernel.InvalidatePages;
        _mount.Kernel.InvalidatePages = inInvalidation ? (_, _) => throw new InvalidOperationException() : invalidate;
        _mount.Drive.Own.Executing = inInvalidation ? () => { } : () => throw new InvalidOperationException();
        Assert.Equal(Errno.EIO, Lock(type));
        (_mount.Kernel.InvalidatePages, _mount.Drive.Own.Executing) = (invalidate, () => { });
        Assert.Equal((Errno.Ok, Errno.Ok), (Lock(Exclusive), Lock(Unlocked)));
        Assert.Equal(0, _mount.Kernel.Session.ActiveRequests);
    }

    private Errno Lock(uint type) => _mount.Status(FuseOpcode.SetLock, _file, Bytes(new FuseLockIn
    {
        FileHandle = _handle,
        Owner = 1,
        Lock = new FuseFileLock { Type = type, End = long.MaxValue },
    }));
}

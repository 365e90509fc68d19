using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using BfsSim;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>A FUSE session with a lease on the real file service, and another client that changes the drive.</summary>
internal sealed class KernelMount : IDisposable
{
    public const ulong Root = 1;
    public const uint WriteOnly = 1;
    public const uint ReadWrite = 2;

    private readonly List<Action> _later = [];

    public KernelMount(bool delegates = false, int maxDentries = KernelDentries.DefaultMaxEntries,
        Func<long>? wallNanos = null)
    {
        Delegates = delegates;
        MountStackOptions options = new(1_000_000, Strict: false, LoopMount.Root)
        {
            Lease = Drive.Own,
            HasDelegation = () => Delegates,
        };
        Stack = new MountStack(Drive.Own, options, () => 0, (_, _) => { }, Log.Add);
        Kernel = new TestKernel(Files, () => Drive.Own.CompleteInAnyOrder(new SimRandom(1)), later: _later.Add,
            maxDentries: maxDentries, wallNanos: wallNanos)
        {
            InvalidatePages = (_, leastSize) =>
            {
                Invalidations.Add(leastSize);
                return Invalidating?.WaitAsync() ?? default;
            },
        };
    }

    public TestDrive Drive { get; } = TestDrive.Started(stepNanos: 1);

    /// <summary>Whether the mount acts as if it held the whole drive.</summary>
    public bool Delegates { get; set; }

    public TestLog Log { get; } = new();

    public MountStack Stack { get; }

    public FileOperations Files => Stack.Files;

    public TestKernel Kernel { get; }

    /// <summary>The operations that this mount has sent.</summary>
    public List<FileOp> Operations => Drive.Own.Log;

    /// <summary>For each invalidation of pages, the size that the file was extended to.</summary>
    public List<ulong> Invalidations { get; } = [];

    /// <summary>If set, invalidations end when it comes.</summary>
    public Latch? Invalidating { get; set; }

    public void Dispose() => Drive.Dispose();

    public void PassSeconds(int seconds)
    {
        for (int i = 0; i < seconds; i++)
        {
            Action[] due = [.. _later];
            _later.Clear();
            Array.ForEach(due, action => action());
        }
    }

    public Errno Status(FuseOpcode opcode, ulong node, params byte[][] parts) =>
        (Errno)(-Kernel.Ask(opcode, node, parts).Error);

    public T Reply<T>(FuseOpcode opcode, ulong node, params byte[][] parts)
        where T : unmanaged
    {
        (int error, byte[] body) = Kernel.Ask(opcode, node, parts);
        Assert.Equal(Errno.Ok, (Errno)(-error));
        return MemoryMarshal.Read<T>(body);
    }

    public ulong LookUp(ulong directory, string name) =>
        Reply<FuseEntryOut>(FuseOpcode.Lookup, directory, Name(name)).NodeId;

    public Errno TryOpen(ulong node, uint flags = 0) =>
        Status(FuseOpcode.Open, node, Bytes(new FuseOpenIn { Flags = flags }));

    public ulong Open(ulong node, uint flags = 0) =>
        Reply<FuseOpenOut>(FuseOpcode.Open, node, Bytes(new FuseOpenIn { Flags = flags })).FileHandle;

    public (ulong Node, ulong Handle) Create(ulong directory, string name, uint flags = ReadWrite)
    {
        (int error, byte[] body) = Kernel.Ask(FuseOpcode.Create, directory,
            Bytes(new FuseCreateIn { Flags = flags, Mode = 0x81A4 }), Name(name));
        Assert.Equal(0, error);
        return (MemoryMarshal.Read<FuseEntryOut>(body).NodeId,
            MemoryMarshal.Read<FuseOpenOut>(body.AsSpan(Marshal.SizeOf<FuseEntryOut>())).FileHandle);
    }

    public string Read(ulong node, ulong handle) => Encoding.UTF8.GetString(
        Kernel.Ask(FuseOpcode.Read, node, Bytes(new FuseReadIn { FileHandle = handle, Size = 4096 })).Body);

    public void Write(ulong node, ulong handle, ulong offset, string text, uint flags = 0) => Reply<FuseWriteOut>(
        FuseOpcode.Write, node,
        Bytes(new FuseWriteIn { FileHandle = handle, Offset = offset, Size = (uint)text.Length, Flags = flags }),
        Encoding.UTF8.GetBytes(text));

    public void Flush(ulong node, ulong handle) =>
        Assert.Equal(Errno.Ok, Status(FuseOpcode.Flush, node, Bytes(new FuseFlushIn { FileHandle = handle })));

    public void Close(ulong node, ulong handle)
    {
        Flush(node, handle);
        Status(FuseOpcode.Release, node, Bytes(new FuseReleaseIn { FileHandle = handle }));
    }

    public ulong MakeElsewhere(ulong directory, string name, string content = "")
    {
        ulong file = Drive.Other.HandleFrom(Ops.Create(FileHandle.Unpack(directory), name)).Packed;
        WriteElsewhere(file, 0, content);
        return file;
    }

    public ulong MakeDirectoryElsewhere(ulong directory, string name) =>
        Drive.Other.HandleFrom(Ops.Mkdir(FileHandle.Unpack(directory), name)).Packed;

    public ulong MakeLinkElsewhere(ulong directory, string name, string target) =>
        new WireReader(Elsewhere(FileOp.Symlink, directory, name, Ops.Name(target))).Handle().Packed;

    public void RenameElsewhere(ulong directory, string name, string newName) =>
        Elsewhere(FileOp.Rename, directory, name, [.. Bytes(directory), .. Ops.Name(newName), 0, 0, 0, 0, 0, 0]);

    public void LinkElsewhere(ulong file, ulong directory, string name) =>
        Drive.Other.Succeed(Ops.Link(FileHandle.Unpack(file), FileHandle.Unpack(directory), name));

    public void RemoveDirectoryElsewhere(ulong directory, string name) =>
        Elsewhere(FileOp.Rmdir, directory, name, [0, 0]);

    public void WriteElsewhere(ulong file, ulong offset, string text) =>
        Drive.Other.Succeed(Ops.Write(FileHandle.Unpack(file), offset, Encoding.UTF8.GetBytes(text)));

    private byte[] Elsewhere(FileOp op, ulong directory, string name, byte[] rest) =>
        Drive.Other.Succeed(Ops.On(op, FileHandle.Unpack(directory), [.. Ops.Name(name), .. rest]));
}

using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using BfsSim.Mounts.Kernel;

namespace BfsTests.Fuse;

/// <summary>
/// The kernel's side of a session: encodes requests as the kernel does, and keeps what is sent to it.
/// </summary>
internal sealed class TestKernel : IFuseReplies
{
    private readonly Action _settle;
    private ulong _unique = 2;

    public TestKernel(LoopMount fixture, bool strict = false, Func<uint, bool>? isKilled = null,
        Action<Action>? later = null)
        : this(fixture.Files, fixture.Settle, strict, isKilled, later)
    {
    }

    /// <param name="settle">Completes the operations that are in flight.</param>
    public TestKernel(FileOperations files, Action settle, bool strict = false, Func<uint, bool>? isKilled = null,
        Action<Action>? later = null, FileHandle? root = null, int pageBytes = 4096,
        int maxDentries = KernelDentries.DefaultMaxEntries, Func<long>? wallNanos = null, MountRoot? mounted = null)
    {
        _settle = settle;
        FuseSessionOptions options = new()
        {
            AttributeMicros = 1_000_000,
            EntryMicros = 1_000_000,
            Strict = strict,
            ReadaheadBytes = 1 << 20,
            Root = mounted ?? new MountRoot(root ?? FileHandle.Root),
            WallNanos = wallNanos,
            PageBytes = pageBytes,
            MaxDentries = maxDentries,
        };
        Session = new FuseSession(files, this, options, isKilled ?? (_ => false), later ?? (_ => { }))
        {
            InvalidatePages = (file, leastSize) => InvalidatePages(file, leastSize),
        };
    }

    /// <summary>The thread that requests come from.</summary>
    public uint Pid { get; set; } = 100;

    public Func<FileHandle, ulong, ValueTask> InvalidatePages { get; set; } = (_, _) => default;

    public FuseSession Session { get; }

    /// <summary>Replies and notifications, in order.</summary>
    public List<byte[]> Sent { get; } = [];

    public void Send(ReadOnlySpan<byte> message)
    {
        Assert.Equal(message.Length, (int)MemoryMarshal.Read<FuseOutHeader>(message).Length);
        Sent.Add(message.ToArray());
    }

    /// <summary>One request, and its reply once nothing is in flight.</summary>
    public (int Error, byte[] Body) Ask(FuseOpcode opcode, ulong node, params byte[][] parts)
    {
        ulong unique = _unique += 2;
        Receive(Message(opcode, node, unique, [.. parts.SelectMany(p => p)], Pid));
        Settle();
        byte[]? reply = Sent.LastOrDefault(m => MemoryMarshal.Read<FuseOutHeader>(m).Unique == unique);
        return reply is null ? (0, []) : (MemoryMarshal.Read<FuseOutHeader>(reply).Error, reply[16..]);
    }

    public void Receive(byte[] message) => Session.Receive(message);

    public void Settle() => _settle();

    public static bool IsNotification(byte[] message) => MemoryMarshal.Read<FuseOutHeader>(message).Unique == 0;

    public static byte[] Message(FuseOpcode opcode, ulong node, ulong unique, byte[] body, uint pid = 0) =>
        FuseMessage.Message(opcode, node, unique, body, pid);

    public static byte[] Bytes<T>(T value)
        where T : unmanaged => FuseMessage.Bytes(value);

    public static byte[] Name(string name) => FuseMessage.Name(name);
}

using System.Diagnostics;
using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>
/// The kernel may have discarded any attributes that it was sent, so what it lets pass proves no capability once rights
/// have changed elsewhere. It lets everything pass here.
/// </summary>
public sealed class CapabilityCheckTests : IDisposable, IFuseReplies
{
    private const uint User = 1000, Sticky = 0x3ff, Usual = 0x1a4;

    private static readonly Caller s_root = LoopMount.Root;
    private static readonly IdRange[] s_everybody = [new(0, uint.MaxValue)];

    private readonly TestDrive _drive = new();
    private readonly LoopMount _here;
    private readonly LoopMount _there;
    private readonly FuseSession _session;
    private readonly Dictionary<ulong, Errno> _replies = [];
    private ProcessCapabilities _has = ProcessCapabilities.None;
    private ulong _unique;

    public CapabilityCheckTests()
    {
        _here = new LoopMount(strict: true, drive: _drive);
        _there = new LoopMount(strict: true, drive: _drive, client: 1);
        _session = new FuseSession(_here.Files, this,
            new FuseSessionOptions { AttributeMicros = 0, EntryMicros = 1, Strict = true, ReadaheadBytes = 0 },
            _ => false, _ => { })
        {
            CapabilitiesOf = _ => _has,
        };
        Change(FileHandle.Root, SetAttrMask.Mode, Sticky);
        Ask(FuseOpcode.GetAttr, FileHandle.Root);
    }

    public void Dispose()
    {
        _there.Dispose();
        _here.Dispose();
        _drive.Dispose();
    }

    [Fact]
    public void A_former_owner_is_refused_although_the_kernel_was_sent_the_new_one()
    {
        FileHandle file = TakeOver();
        Assert.Equal(Errno.EPERM, Chmod(file));
    }

    [Theory]
    [InlineData((ulong)Capabilities.Fowner, 0u, Errno.Ok)]
    [InlineData((ulong)(Capabilities.DacOverride | Capabilities.Chown), 0u, Errno.EPERM)]
    [InlineData(ulong.MaxValue, User, Errno.EPERM)]
    internal void A_former_owner_needs_the_right_capability_over_that_file(ulong effective, uint mapped, Errno expected)
    {
        FileHandle file = TakeOver();
        _has = new ProcessCapabilities((Capabilities)effective, [new(mapped, 1)], s_everybody);
        Assert.Equal(expected, Chmod(file));
    }

    /// <summary>As for capabilities that an overlay lends, which /proc does not show.</summary>
    [Fact]
    public void The_kernels_check_counts_again_once_it_has_forgotten_the_inode()
    {
        FileHandle file = TakeOver();
        Ask(FuseOpcode.Forget, file, Bytes(1ul));
        Assert.Equal(Errno.Ok, Ask(FuseOpcode.Lookup, FileHandle.Root, Name("own")));
        Assert.Equal(Errno.Ok, Chmod(file));
    }

    [Fact]
    public void A_name_that_now_belongs_to_another_known_file_is_not_removed_from_a_sticky_directory()
    {
        Make("own", User);
        Make("other", owner: 7);
        Assert.Equal(Errno.Ok,
            _there.Wait(_there.Files.RenameAsync(s_root, FileHandle.Root, "other"u8, FileHandle.Root, "own"u8, 0)));
        Assert.Equal(Errno.EPERM, Ask(FuseOpcode.Unlink, FileHandle.Root, Name("own")));
        // Another thread's lookup may come between the check and the request.
        Assert.Equal(Errno.Ok, Ask(FuseOpcode.Lookup, FileHandle.Root, Name("own")));
        Assert.Equal(Errno.EPERM, Ask(FuseOpcode.Unlink, FileHandle.Root, Name("own")));
        _has = new ProcessCapabilities(Capabilities.Fowner, s_everybody, s_everybody);
        Assert.Equal(Errno.Ok, Ask(FuseOpcode.Unlink, FileHandle.Root, Name("own")));
    }

    /// <summary>In /proc/PID/status, the groups come before the signals and the capabilities.</summary>
    [Fact]
    public void A_process_with_a_thousand_groups_has_its_capabilities()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "only root sets groups");
        string groups = string.Join(',', Enumerable.Range(100_000, 1000));
        using var process = Process.Start(new ProcessStartInfo("setpriv",
            ["--groups", groups, "sh", "-c", "echo; read line"])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        })!;
        using StreamWriter input = process.StandardInput;
        Assert.Equal("", process.StandardOutput.ReadLine());

        Assert.Equal(1000, ProcessStatus.Groups((uint)process.Id).Length);
        Assert.True(ProcessStatus.CapabilitiesOf((uint)process.Id, 0).HasFlag(Capabilities.Fowner));
    }

    [Fact]
    public void Capabilities_count_for_the_threads_own_user_and_in_its_namespace()
    {
        const string status = "Name:\tx\nUid:\t0\t0\t0\t1000\nCapEff:\t0000000000000008\n";
        Assert.Equal(Capabilities.Fowner, ProcessStatus.ParseCapabilities(status, User));
        Assert.Equal(Capabilities.None, ProcessStatus.ParseCapabilities(status, 7));
        const string map = "         0       1000          1\n         1     100000      65536\n";
        Assert.Equal([new(User, 1), new(100_000, 65_536)], ProcessCapabilities.ParseMap(map, own: "0 0 4294967295\n"));
        Assert.Equal([new(0, 1), new(1, 65_536)], ProcessCapabilities.ParseMap(map, own: map));
    }

    void IFuseReplies.Send(ReadOnlySpan<byte> message)
    {
        FuseOutHeader header = MemoryMarshal.Read<FuseOutHeader>(message);
        _replies[header.Unique] = (Errno)(-header.Error);
    }

    /// <summary>Root takes a file of the user's on the other mount, and the kernel is sent that.</summary>
    private FileHandle TakeOver()
    {
        FileHandle file = Make("own", User);
        Change(file, SetAttrMask.Uid, 0);
        Assert.Equal(Errno.Ok, Ask(FuseOpcode.GetAttr, file));
        return file;
    }

    private FileHandle Make(string name, uint owner)
    {
        FileHandle file = _there.Wait(_there.Files.MknodAsync(new Caller(owner, owner), FileHandle.Root,
            Name(name).AsSpan(..^1), ModeBits.Regular | Usual, 0)).Value.Handle;
        Assert.Equal(Errno.Ok, Ask(FuseOpcode.Lookup, FileHandle.Root, Name(name)));
        return file;
    }

    private void Change(FileHandle file, SetAttrMask field, uint value) => Assert.Equal(Errno.Ok, _there.Wait(
        _there.Files.SetAttrAsync(s_root, file, new AttributeChange(field, value, value, value, 0, 0, 0))).Error);

    private Errno? Chmod(FileHandle file) =>
        Ask(FuseOpcode.SetAttr, file, Bytes(new FuseSetAttrIn { Valid = FuseAttrValid.Mode, Mode = 0x9ff }));

    private Errno? Ask(FuseOpcode opcode, FileHandle node, params byte[] body)
    {
        byte[] message = Message(opcode, node.Packed, _unique += 2, body);
        MemoryMarshal.AsRef<FuseInHeader>(message.AsSpan()).Uid = User;
        MemoryMarshal.AsRef<FuseInHeader>(message.AsSpan()).Gid = User;
        _session.Receive(message);
        _here.Settle();
        return _replies.TryGetValue(_unique, out Errno status) ? status : null;
    }
}

using System.Runtime.InteropServices;
using System.Text;
using BfsClient.Mount.Fuse;
using BfsSim;
using static BfsTests.Fuse.KernelMount;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>The kernel shows zeros between the end of a short read and the size that it has by then.</summary>
public sealed class GrowingFileTests : IDisposable
{
    private const ulong ReadId = 1000;

    /// <summary>The file is too large to come with its open.</summary>
    private const ulong Offset = 64 << 20;
    private const uint Appending = WriteOnly | OpenFlagBits.Append;

    private readonly KernelMount _mount = new();

    /// <summary>The data that the read has returned; null until then.</summary>
    private string? Reply => _mount.Kernel.Sent.Where(sent => MemoryMarshal.Read<FuseOutHeader>(sent).Unique == ReadId)
        .Select(sent => Encoding.UTF8.GetString(sent.AsSpan(Marshal.SizeOf<FuseOutHeader>()))).SingleOrDefault();

    public void Dispose() => _mount.Dispose();

    [Theory]
    [InlineData("old")]
    [InlineData("old, and longer before its truncation")]
    public void A_read_of_the_last_page_includes_an_append_that_has_overtaken_it(string former) =>
        Assert.Equal("oldnew", ReadDuringAppend(former, readFlags: 0));

    [Fact]
    public void A_read_that_bypasses_the_pages_is_not_repeated() =>
        Assert.Equal("old", ReadDuringAppend("old", FuseConstants.ReadLockOwner));

    [Fact]
    public void A_read_ends_although_appends_keep_overtaking_it()
    {
        const int MaxAppends = 200;
        (ulong node, FuseWriteIn append) = BeginRead("old", readFlags: 0);
        int appends = 0;
        for (; Reply is null && appends < MaxAppends; appends++)
        {
            append.Offset = Offset + 3 + (3 * (ulong)appends);
            Overtake(node, append);
            _mount.Drive.Own.Advance(new SimRandom(1));
        }

        Assert.InRange(appends, 2, MaxAppends - 1);
        Assert.Matches("^old(new)+$", Reply);
    }

    private string? ReadDuringAppend(string former, uint readFlags)
    {
        (ulong node, FuseWriteIn append) = BeginRead(former, readFlags);
        Overtake(node, append);
        _mount.Kernel.Settle();
        return Reply;
    }

    private (ulong Node, FuseWriteIn Append) BeginRead(string former, uint readFlags)
    {
        _mount.WriteElsewhere(_mount.MakeElsewhere(Root, "log"), Offset, former);
        ulong node = _mount.LookUp(Root, "log");
        _mount.Reply<FuseAttrOut>(FuseOpcode.SetAttr, node,
            Bytes(new FuseSetAttrIn { Valid = FuseAttrValid.Size, Size = Offset + 3 }));
        FuseWriteIn append =
            new() { FileHandle = _mount.Open(node, Appending), Offset = Offset + 3, Size = 3, Flags = Appending };
        FuseReadIn read = new() { FileHandle = _mount.Open(node), Offset = Offset, Size = 4096, ReadFlags = readFlags };
        // A read past the end must not hide the growth.
        _mount.Kernel.Ask(FuseOpcode.Read, node, Bytes(read with { Offset = 2 * Offset }));
        _mount.Drive.Own.IsCutOff = true;

        _mount.Kernel.Receive(Message(FuseOpcode.Read, node, ReadId, Bytes(read)));
        return (node, append);
    }

    /// <summary>The replicas execute the read, and an append completes before its result arrives.</summary>
    private void Overtake(ulong node, FuseWriteIn append)
    {
        _mount.Drive.Own.Advance(new SimRandom(1));
        _mount.Drive.Own.IsCutOff = false;
        _mount.Kernel.Receive(Message(FuseOpcode.Write, node, 2 * append.Offset, [.. Bytes(append), .. "new"u8]));
        _mount.Drive.Own.IsCutOff = true;
    }
}

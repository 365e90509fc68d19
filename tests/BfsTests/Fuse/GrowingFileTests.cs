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
    private const uint Appending = WriteOnly | OpenFlagBits.Append;

    private readonly KernelMount _mount = new();

    public void Dispose() => _mount.Dispose();

    [Theory]
    [InlineData("old")]
    [InlineData("old, and longer before its truncation")]
    public void A_read_of_the_last_page_includes_an_append_that_has_overtaken_it(string former) =>
        Assert.Equal("oldnew", ReadDuringAppend(former, readFlags: 0));

    [Fact]
    public void A_read_that_bypasses_the_pages_is_not_repeated() =>
        Assert.Equal("old", ReadDuringAppend("old", FuseConstants.ReadLockOwner));

    private string ReadDuringAppend(string former, uint readFlags)
    {
        // Too large to come with its open.
        const ulong Offset = 64 << 20;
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
        // The replicas execute the read, and its result is late.
        _mount.Drive.Own.Advance(new SimRandom(1));
        _mount.Kernel.Receive(Message(FuseOpcode.Write, node, ReadId + 2, [.. Bytes(append), .. "new"u8]));
        _mount.Kernel.Settle();

        byte[] reply = _mount.Kernel.Sent.Single(sent => MemoryMarshal.Read<FuseOutHeader>(sent).Unique == ReadId);
        return Encoding.UTF8.GetString(reply.AsSpan(Marshal.SizeOf<FuseOutHeader>()));
    }
}

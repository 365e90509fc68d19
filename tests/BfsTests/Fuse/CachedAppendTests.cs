using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>O_APPEND on kernels before Linux 6.6, where it goes through the page cache.</summary>
public sealed class CachedAppendTests : IDisposable
{
    private const uint ReadWriteAppend = 0x402;

    private static readonly int s_page = Environment.SystemPageSize;

    private readonly LoopMount _fixture = new();
    private readonly TestKernel _kernel;
    private readonly FileHandle _file;

    public CachedAppendTests()
    {
        _kernel = new TestKernel(_fixture);
        _file = _fixture.Create("log").Handle;
        _fixture.Drive.ChangeElsewhere(_file, new byte[s_page - 10]);
    }

    public void Dispose() => _fixture.Dispose();

    [Theory]
    [InlineData(false, 0u)]
    [InlineData(true, FuseConstants.OpenDirectIo)]
    public void Appenders_bypass_the_cache_only_where_they_can_still_map(bool mapsDirectFiles, uint flag) =>
        Assert.Equal(flag, Open(mapsDirectFiles).OpenFlags & FuseConstants.OpenDirectIo);

    [Fact]
    public void An_append_that_the_kernel_splits_reaches_the_replicas_whole()
    {
        ulong handle = Open().FileHandle;
        Append(handle, s_page - 10, 10);
        RunTimers(upToMillis: 50);
        Assert.Empty(_fixture.Client.Writes);
        Append(handle, s_page, 30);
        Assert.Equal([40], _fixture.Client.Writes.Select(write => write.Item2));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_append_that_ends_with_its_page_is_sent_at_close_or_after_a_while(bool closes)
    {
        ulong handle = Open().FileHandle;
        Append(handle, s_page - 10, 10);
        if (closes)
        {
            _kernel.Ask(FuseOpcode.Flush, _file.Packed, Bytes(new FuseFlushIn { FileHandle = handle }));
        }
        else
        {
            RunTimers(upToMillis: 100);
        }
        Assert.Equal([10], _fixture.Client.Writes.Select(write => write.Item2));
    }

    private FuseOpenOut Open(bool mapsDirectFiles = false)
    {
        _kernel.Ask(FuseOpcode.Init, 0,
            Bytes(new FuseInitIn { Major = 7, Minor = 37, Flags = (uint)FuseInitFlags.InitExt }),
            Bytes(mapsDirectFiles ? (uint)((ulong)FuseInitFlags.DirectIoAllowMmap >> 32) : 0));
        return MemoryMarshal.Read<FuseOpenOut>(
            _kernel.Ask(FuseOpcode.Open, _file.Packed, Bytes(new FuseOpenIn { Flags = ReadWriteAppend })).Body);
    }

    private void Append(ulong handle, int offset, int bytes)
    {
        var write = new FuseWriteIn { FileHandle = handle, Offset = (ulong)offset, Size = (uint)bytes };
        Assert.Equal(0, _kernel.Ask(FuseOpcode.Write, _file.Packed, Bytes(write with { Flags = ReadWriteAppend }),
            new byte[bytes]).Error);
    }

    private void RunTimers(int upToMillis)
    {
        foreach ((TimeSpan time, Action action) in _fixture.Timers.ToArray())
        {
            if (time.TotalMilliseconds <= upToMillis)
            {
                action();
            }
        }
        _kernel.Settle();
    }
}

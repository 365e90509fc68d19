using BfsCore;
using BfsCore.State;
using BfsDrive.Protocol;
using BfsTests.State;

namespace BfsTests.Snfsd;

/// <summary>The file service names the pages that an ordered operation will need.</summary>
public sealed class PreloaderTests : IDisposable
{
    private const int SizeBytes = 16 << 20, PageBytes = PagedState.PageBytes;

    private readonly TestVolume _volume = new(SizeBytes);
    private readonly FileHandle _file;

    public PreloaderTests() => _file = _volume.NewFile(FileHandle.Root, "file");

    public void Dispose() => _volume.Dispose();

    [Fact]
    public void The_block_that_a_write_overwrites_is_loaded_without_a_wait()
    {
        const ulong LastOffset = 200 * PageBytes;
        byte[] block = new byte[PageBytes];
        for (ulong offset = 0; offset <= LastOffset; offset += PageBytes)
        {
            Array.Fill(block, offset == LastOffset ? (byte)0xab : (byte)1);
            Assert.Equal(Errno.Ok, _volume.Write(_file, offset, block).Status);
        }
        int page = _volume.Pages.Read(0, SizeBytes).IndexOf(block.AsSpan()) / PageBytes;
        using var image = new SlowImage(SizeBytes / PageBytes);
        using PagedState state = image.State;
        _volume.Pages.Read(0, SizeBytes).CopyTo(state.Modify(0, SizeBytes));
        state.TakeCheckpoint(new SeqNum(1));
        image.Save();
        _volume.Service.Open(state.Window(0, SizeBytes));
        image.EvictFrom(0);

        byte[] write = _volume.Encode(() => _volume.Write(_file, LastOffset, [2]));
        PageLoader loader = state.Loader!;
        loader.MayInterrupt = true;
        do
        {
            image.EndLoads();
            loader.BeginAttempt(ColdPolicy.LoadAhead);
            Assert.True(Record.Exception(() => Preload(write)) is null or ColdPageException);
            _ = loader.HasWanted();
        }
        while (image.Queued.Count > 0);
        Assert.True(state.TryLoad(page, 1));
        Assert.Equal(0, image.PagesWaitedFor);
    }

    [Fact]
    public void Malformed_operations_change_nothing()
    {
        Assert.Equal(Errno.Ok, _volume.Write(_file, 0, new byte[2 * PageBytes]).Status);
        byte[] write = _volume.Encode(() => _volume.Write(_file, 0, [1]));
        byte[][] operations =
        [
            write,
            _volume.Encode(() => _volume.Read(_file, 0, PageBytes)),
            _volume.Encode(() => _volume.Rename(FileHandle.Root, "file", FileHandle.Root, "other")),
            _volume.Encode(() => _volume.Readdir(FileHandle.Root)),
            TestVolume.ChangesOperation(new Change(0, default, write)),
        ];
        _volume.Pages.ReadOnlyGuard = true;
        foreach (byte[] operation in operations)
        {
            for (int i = 0; i < operation.Length; i++)
            {
                byte[] altered = [.. operation];
                altered[i] ^= 0xff;
                Preload(altered);
                Preload(operation[..i]);
            }
        }
    }

    [Fact]
    public void Reads_in_a_batch_of_changes_cost_nothing()
    {
        byte[] listing = _volume.Encode(() => _volume.Readdir(FileHandle.Root));
        long before = _volume.Service.Volume.InodeReads;
        Preload(TestVolume.ChangesOperation(new Change(0, default, listing)));
        Assert.Equal(before, _volume.Service.Volume.InodeReads);
    }

    private void Preload(byte[] operation) => ((IService)_volume.Service).Preload(operation, _volume.Version);
}

using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Where files have data and where holes.</summary>
public sealed class SeekTests : IDisposable
{
    private const int Block = 4096;
    private readonly TestVolume _volume = new(64 << 20);
    private readonly FileHandle _file;

    public SeekTests() => _file = _volume.NewFile(FileHandle.Root, "file");

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Reply SeekOnce(ulong offset, SeekTarget target) => _volume.Seek(_file, offset, target);

    /// <summary>As a mount asks: again, until it is found.</summary>
    /// <returns>Where it is; -1 for ENXIO.</returns>
    private long Seek(long offset, SeekTarget target, out int operations)
    {
        for (operations = 1; ; operations++)
        {
            Reply reply = SeekOnce((ulong)offset, target);
            if (reply.Status != Errno.Ok)
            {
                Assert.Equal(Errno.ENXIO, reply.Status);
                return -1;
            }
            var reader = new WireReader(reply.Body);
            offset = (long)reader.U64();
            if (reader.U8() != 0)
            {
                return offset;
            }
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Seek_finds_data_where_something_was_written_and_holes_elsewhere(ulong seed)
    {
        // Before and behind each border between levels of indirect blocks.
        long[] places = [0, 3, 11, 12, 13, 1035, 1036, 1037, 5000, 1_049_611, 1_049_612, 1_049_613, 9_000_000];
        var random = new SimRandom(seed);
        SortedSet<long> written = [];
        for (int i = 0; i < 40; i++)
        {
            long place = places[random.Below(places.Length)];
            written.Add(place);
            _volume.Write(_file, (ulong)(place * Block) + 7, [1]);
            long size = (written.Max * Block) + 8;
            long from = places[random.Below(places.Length)];
            long offset = (from * Block) + random.Below(5);
            long data = written.FirstOrDefault(w => w >= from, -1), hole = from;
            while (written.Contains(hole))
            {
                hole++;
            }
            Assert.Equal(offset >= size || data < 0 ? -1 : Math.Max(offset, data * Block),
                Seek(offset, SeekTarget.Data, out _));
            Assert.Equal(offset >= size ? -1 : Math.Min(size, Math.Max(offset, hole * Block)),
                Seek(offset, SeekTarget.Hole, out _));
        }
    }

    [Fact]
    public void Short_files_are_data_to_their_end()
    {
        Assert.Equal(-1, Seek(0, SeekTarget.Hole, out _));
        _volume.Write(_file, 100, [1]);
        Assert.Equal((50, 101), (Seek(50, SeekTarget.Data, out _), Seek(50, SeekTarget.Hole, out _)));
        Assert.Equal(-1, Seek(101, SeekTarget.Data, out _));
    }

    [Fact]
    public void A_seek_does_bounded_work_and_skips_a_large_hole()
    {
        ulong end = 1UL << 41;
        _volume.Write(_file, end, [1]);
        Assert.Equal(((long)end, 1), (Seek(0, SeekTarget.Data, out int operations), operations));
        // Indirect blocks that have become empty stay.
        for (ulong at = 0; at < 100; at++)
        {
            _volume.Write(_file, at << 22, [1]);
            _volume.Call(FileOp.Allocate, (ref WireWriter w) =>
            {
                w.Handle(_file);
                w.U64(at << 22);
                w.U32(Block);
                w.U8((byte)AllocateChange.Free);
            });
        }
        Assert.Equal(((long)end, 2), (Seek(0, SeekTarget.Data, out operations), operations));
    }

    [Fact]
    public void Seek_is_unknown_in_version_0()
    {
        _volume.Write(_file, 0, [1]);
        _volume.Version = 0;
        Assert.Equal(Errno.ENOSYS, SeekOnce(0, SeekTarget.Data).Status);
    }
}

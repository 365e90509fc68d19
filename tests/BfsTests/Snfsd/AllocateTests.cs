using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;
using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Preallocation and hole punching.</summary>
public sealed class AllocateTests : IDisposable
{
    private readonly TestVolume _volume = new();
    private readonly FileHandle _file;

    public AllocateTests() => _file = _volume.NewFile(FileHandle.Root, "file");

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Reply Allocate(ulong offset, uint length, AllocateChange change) =>
        _volume.Allocate(_file, offset, length, change);

    /// <summary>Else the replicas would copy, hash and save them: a large file took minutes.</summary>
    [Fact]
    public void Blocks_that_are_zeros_already_are_not_touched()
    {
        long before = _volume.Pages.Dirty.Count;
        Assert.Equal(Errno.Ok, Allocate(0, 128 * Volume.BlockBytes, AllocateChange.Extend).Status);
        Assert.InRange(_volume.Pages.Dirty.Count - before, 0, 8);
    }

    [Fact]
    public void Preallocated_blocks_can_be_written_on_a_full_drive()
    {
        Reply reply = Allocate(0, 100_000, AllocateChange.KeepSize);
        // An indirect block goes with them.
        Assert.Equal((0ul, 26 * 8ul), (reply.Attributes().SizeBytes, reply.Attributes().Blocks512));
        Assert.Equal(150_000ul, Allocate(50_000, 100_000, AllocateChange.Extend).Attributes().SizeBytes);
        FileHandle other = _volume.NewFile(FileHandle.Root, "other");
        for (ulong at = 0; _volume.Write(other, at, new byte[60_000]).Status == Errno.Ok; at += 60_000)
        {
        }
        Assert.Equal(Errno.ENOSPC, Allocate(1 << 20, 100_000, AllocateChange.Extend).Status);
        Assert.All(Enumerable.Range(0, 3), i =>
            Assert.Equal(Errno.Ok, _volume.Write(_file, (ulong)i * 50_000, new byte[50_000]).Status));
    }

    [Theory]
    [InlineData(1, 1_000)]
    [InlineData(2, 60_000)]
    [InlineData(3, 400_000)]
    public void Holes_are_read_as_zeros_and_take_no_room(ulong seed, int most)
    {
        var random = new SimRandom(seed);
        byte[] model = [];
        for (int i = 0; i < 500; i++)
        {
            int offset = random.Below(most), length = 1 + random.Below(Math.Min(most, 60_000));
            var change = (AllocateChange)random.Below(4);
            int end = offset + length;
            if (change <= AllocateChange.Free)
            {
                Assert.Equal(Errno.Ok, Allocate((ulong)offset, (uint)length, change).Status);
                Array.Resize(ref model, change == AllocateChange.Extend ? Math.Max(model.Length, end) : model.Length);
                if (change == AllocateChange.Free && offset < model.Length)
                {
                    model.AsSpan(offset, Math.Min(length, model.Length - offset)).Clear();
                }
            }
            else if (random.PerMille(500))
            {
                byte[] data = new byte[length];
                Array.Fill(data, (byte)(i + 1));
                Assert.Equal(Errno.Ok, _volume.Write(_file, (ulong)offset, data).Status);
                Array.Resize(ref model, Math.Max(model.Length, end));
                data.CopyTo(model, offset);
            }
            else
            {
                Assert.Equal(Errno.Ok, _volume.SetAttr(_file, SetAttrMask.Size, size: (ulong)offset).Status);
                Array.Resize(ref model, offset);
            }
            Assert.Equal((ulong)model.Length, _volume.GetAttr(_file).Attributes().SizeBytes);
        }
        for (int at = 0; at < model.Length; at += 60_000)
        {
            Assert.Equal(model[at..Math.Min(at + 60_000, model.Length)], _volume.Read(_file, (ulong)at, 60_000).Body);
        }
        Allocate(0, FileLimits.MaxAllocateBytes, AllocateChange.Free);
        _volume.SetAttr(_file, SetAttrMask.Size, size: 0);
        Assert.Equal(0ul, _volume.GetAttr(_file).Attributes().Blocks512);
    }
}

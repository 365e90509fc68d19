using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;
using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Large files are removed and truncated at once, and their blocks are freed incrementally.</summary>
public sealed class FreeingTests : IDisposable
{
    private const int BlockBytes = 4096;

    /// <summary>Of the map of a file: how far apart bytes are that need an indirect block each.</summary>
    private const ulong Apart = 1024 * BlockBytes;

    /// <summary>Pages that an operation may change: what it frees, and what points to that.</summary>
    private const int MostPages = 300;

    private static readonly FileHandle Root = FileHandle.Root;
    private TestVolume _volume = new(256 << 20);
    private readonly ulong _free;

    public FreeingTests()
    {
        // Lets the retention of removed files expire.
        _volume.NextTime += 60_000_000_000;
        _free = _volume.Free().BlocksFree;
    }

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private Superblock Super => _volume.Service.Volume.Super;

    /// <summary>A file with single bytes, of which each takes two blocks.</summary>
    private FileHandle NewScattered(string name, int bytes)
    {
        FileHandle file = _volume.NewFile(Root, name);
        for (int first = 0; first < bytes; first += FileLimits.MaxParts)
        {
            var parts = new (ulong, byte[])[Math.Min(FileLimits.MaxParts, bytes - first)];
            for (int i = 0; i < parts.Length; i++)
            {
                parts[i] = ((ulong)(first + i) * Apart, [1]);
            }
            Assert.Equal(Errno.Ok, _volume.WriteParts(file, 0, parts).Status);
        }
        return file;
    }

    private FileHandle NewDense(string name, int blocks)
    {
        FileHandle file = _volume.NewFile(Root, name);
        for (int at = 0; at < blocks; at += 15)
        {
            byte[] data = new byte[Math.Min(15, blocks - at) * BlockBytes];
            data.AsSpan().Fill((byte)(at + 1));
            Assert.Equal(Errno.Ok, _volume.Write(file, (ulong)at * BlockBytes, data).Status);
        }
        return file;
    }

    /// <summary>What an operation changes is bounded, however much it removes.</summary>
    private void Bounded(Func<Reply> operation)
    {
        _volume.Pages.TakeCheckpoint(_volume.Pages.LastCheckpoint.Next);
        _volume.Pages.DiscardBefore(_volume.Pages.LastCheckpoint);
        Assert.Equal(Errno.Ok, operation().Status);
        Assert.InRange(_volume.Pages.ModifiedPagesInEpoch, 1, MostPages);
    }

    /// <summary>Runs operations at an interval in microseconds.</summary>
    /// <returns>How many ran until no deferred block was left.</returns>
    private int WaitUntilFree(int micros = 3000)
    {
        int operations = 0;
        for (; Super.FirstDeferred != 0; operations++)
        {
            _volume.NextTime += micros * 1000;
            Bounded(() => _volume.SetAttr(Root, SetAttrMask.MtimeNow));
        }
        Assert.Equal(0u, Super.DeferredBlocks);
        return operations;
    }

    /// <summary>
    /// Pages that are modified here and there cost a replica's memory far more than ones beside each other.
    /// </summary>
    [Fact]
    public void New_files_get_blocks_beside_each_other_while_a_large_one_is_freed()
    {
        NewDense("large", 20_000);
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "large").Status);
        var blocks = new List<uint>();
        while (Super.FirstDeferred != 0)
        {
            _volume.NextTime += 1_000_000;
            FileHandle file = NewDense($"new{blocks.Count}", 1);
            blocks.Add(_volume.Service.Volume.GetInode(file.Inode).Map[0]);
        }
        Assert.InRange(blocks.Count, 100, 1000);
        Assert.InRange(blocks.Max() - blocks.Min(), (uint)blocks.Count - 1, 2 * (uint)blocks.Count);
    }

    [Fact]
    public void Background_work_frees_blocks_on_an_idle_drive()
    {
        NewScattered("file", 1_000);
        Assert.False(_volume.Service.HasChores);
        Assert.Equal(Errno.Ok, _volume.Unlink(Root, "file").Status);
        int times = 0;
        for (; _volume.Service.HasChores; times++)
        {
            long used = _volume.Service.SpaceUsed!.Value;
            _volume.DoBackgroundWork();
            Assert.InRange(used - _volume.Service.SpaceUsed!.Value, 1, 128 * BlockBytes);
        }
        Assert.InRange(times, 2_000 / 128, 20);
        Assert.Equal((0u, _free), (Super.DeferredBlocks, _volume.Free().BlocksFree));
        // There is nothing more to do, and a client cannot ask for it.
        _volume.DoBackgroundWork();
        Assert.Equal(Errno.EINVAL, _volume.Execute([]).Status);
    }

    [Theory]
    [InlineData("unlink")]
    [InlineData("rename")]
    [InlineData("truncate")]
    public void A_large_file_is_removed_at_once_and_its_blocks_are_freed_incrementally(string how)
    {
        FileHandle file = NewScattered("file", 10_000);
        FileHandle other = _volume.NewFile(Root, "other");
        Bounded(() => how switch
        {
            "unlink" => _volume.Unlink(Root, "file"),
            "rename" => _volume.Rename(Root, "other", Root, "file"),
            _ => _volume.SetAttr(file, SetAttrMask.Size, size: 0),
        });
        if (how == "truncate")
        {
            Assert.Equal((0UL, 0UL), (_volume.GetAttr(file).Attributes().SizeBytes,
                _volume.GetAttr(file).Attributes().Blocks512));
        }
        else
        {
            Assert.Equal(Errno.ESTALE, _volume.GetAttr(file).Status);
        }
        if (how == "rename")
        {
            Assert.Equal(other, _volume.Lookup(Root, "file").Handle);
        }
        // It counts as free from now on, though most of it is not yet.
        Assert.Equal(_free, _volume.Free().BlocksFree);
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        Assert.InRange(WaitUntilFree(), 310, 312);
        Assert.Equal(_free, Super.BlocksFree);
    }

    [Fact]
    public void Free_blocks_are_zeros()
    {
        NewDense("dense", 2000);
        _volume.Symlink(Root, "link", new string('x', 2000));
        for (int i = 0; i < 1000; i++)
        {
            _volume.NewFile(Root, $"name {i}");
        }
        Assert.All(_volume.ListAll(Root).Select(e => e.Name).Where(n => n[0] != '.'),
            name => Assert.Equal(Errno.Ok, _volume.Unlink(Root, name).Status));
        WaitUntilFree();
        Assert.Equal(_free, Super.BlocksFree);
        Volume volume = _volume.Service.Volume;
        for (uint block = 1; block <= Super.BlockCount; block++)
        {
            Assert.False(volume.Block(block).ContainsAnyExcept((byte)0));
        }
    }

    [Fact]
    public void Deferred_blocks_are_freed_at_once_when_needed()
    {
        _volume.Dispose();
        _volume = new TestVolume(32 << 20);
        _volume.NextTime += 60_000_000_000;
        int blocks = (int)Super.BlockCount * 9 / 10;
        for (int round = 0; round < 3; round++)
        {
            NewDense("dense", blocks);
            Bounded(() => _volume.Unlink(Root, "dense"));
        }
        FileHandle shortened = NewDense("dense", blocks);
        Bounded(() => _volume.SetAttr(shortened, SetAttrMask.Size, size: 100 * BlockBytes));
        NewDense("other", blocks - 100);
        // Nothing but freeing can have made room for that; the next change of the file tells.
        Assert.Equal(100 * 8UL + 8, _volume.Write(shortened, 0, [1]).Attributes().Blocks512);
    }

    /// <summary>Mounts predict the block count of files up to this size.</summary>
    [Fact]
    public void Truncating_a_file_of_256_KB_defers_nothing()
    {
        NewScattered("waiting", 1000);
        _volume.Unlink(Root, "waiting");
        FileHandle file = NewDense("file", 64);
        Assert.Equal(20 * 8UL + 8,
            _volume.SetAttr(file, SetAttrMask.Size, size: 20 * BlockBytes).Attributes().Blocks512);
    }

    [Fact]
    public void Truncated_data_never_reappears() => TruncateAtRandom(seed: 1);

    [Theory]
    [Trait("Category", "Long")]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    public void Truncated_data_never_reappears_with_other_seeds(ulong seed) => TruncateAtRandom(seed);

    /// <summary>A few sparse files with numbered blocks are written, truncated, extended and removed.</summary>
    private void TruncateAtRandom(ulong seed)
    {
        var random = new SimRandom(seed);
        var files = new Dictionary<string, (FileHandle File, ulong Size, SortedDictionary<ulong, byte> Blocks)>();
        ulong[] places = [0, 11, 12, 13, 1035, 1036, 2060, 5000, 1_049_611, 1_049_612, 1_050_636, 2_098_188, 9_000_000];
        for (int i = 0; i < 3000; i++)
        {
            string name = $"f{random.Below(3)}";
            if (!files.TryGetValue(name, out var file))
            {
                file = files[name] = (_volume.NewFile(Root, name), 0, []);
            }
            ulong place = places[random.Below(places.Length)] + (ulong)random.Below(40);
            switch (random.Below(40))
            {
                case 0:
                    Assert.Equal(Errno.Ok, _volume.Unlink(Root, name).Status);
                    files.Remove(name);
                    break;
                case < 4:
                    file.Size = place * BlockBytes;
                    Bounded(() => _volume.SetAttr(file.File, SetAttrMask.Size, size: file.Size));
                    Array.ForEach([.. file.Blocks.Keys.Where(b => b >= place)], b => file.Blocks.Remove(b));
                    files[name] = file;
                    break;
                default:
                    byte[] data = new byte[15 * BlockBytes];
                    data.AsSpan().Fill((byte)(i + 1));
                    Bounded(() => _volume.Write(file.File, place * BlockBytes, data));
                    file.Size = Math.Max(file.Size, (place + 15) * BlockBytes);
                    Enumerable.Range(0, 15).ToList().ForEach(b => file.Blocks[place + (ulong)b] = (byte)(i + 1));
                    files[name] = file;
                    break;
            }
            if (i % 100 == 0)
            {
                Assert.Empty(ConsistencyCheck.Run(_volume.Service));
                Assert.All(files.Values, f => Compare(f.File, f.Size, f.Blocks, places));
            }
        }
        WaitUntilFree();
        Assert.All(files.Values, f => Compare(f.File, f.Size, f.Blocks, places));
    }

    private void Compare(FileHandle file, ulong size, SortedDictionary<ulong, byte> blocks, ulong[] places)
    {
        Assert.Equal(size, _volume.GetAttr(file).Attributes().SizeBytes);
        foreach (ulong first in places)
        {
            for (ulong block = first; block < first + 55 && block * BlockBytes < size; block++)
            {
                byte[] expected = new byte[BlockBytes];
                expected.AsSpan().Fill(blocks.GetValueOrDefault(block));
                Assert.Equal(expected, _volume.Read(file, block * BlockBytes, BlockBytes).Body);
            }
        }
    }
}

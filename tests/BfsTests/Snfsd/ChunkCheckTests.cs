using System.Runtime.InteropServices;
using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>The consistency check and the owners of pages, on a drive with every structure of chunks.</summary>
public sealed class ChunkCheckTests : IDisposable
{
    private const int Window = ChunkWire.WindowBytes;
    private const long SizeBytes = 8 << 20, FirstReference = ChunkReferences.First + 1;

    private readonly TestVolume _volume = new(SizeBytes);
    private readonly FileHandle _file;

    public ChunkCheckTests()
    {
        _file = _volume.NewFile(FileHandle.Root, "f");
        _volume.AddChunks(_file, windows: 200, bytes: 100);
        _volume.Write(_file, 5, [1]);
        _volume.CreateSnapshot("s");
        _volume.Write(_file, 6, [1]);
        _volume.AddChunks(_file, windows: 1, bytes: 100, first: 1);
        _volume.Write(_file, Window, new byte[100]);
        _volume.Reserve(2);
        _volume.SetAttr(_file, SetAttrMask.Size, size: (3 * Window) + 50);
        Assert.NotEqual(0, Volume.Super.FirstDeferred);
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
    }

    private Volume Volume => _volume.Service.Volume;

    private StateRegion Region => _volume.Pages.Window(0, SizeBytes);

    private ref Inode File => ref Volume.ChangeBookkeeping(_file.Inode);

    private ref ChunkRoots Roots => ref ChunkRoots.Change(Volume);

    public void Dispose() => _volume.Dispose();

    private IReadOnlyList<PageOwner> Owners() => PageOwners.Describe(Region,
        [.. Enumerable.Range(1, 200).Select(block => Volume.Layout.PageOfBlock(block))]);

    [Fact]
    public void Every_block_of_chunks_has_an_owner()
    {
        string[] owners = [.. Owners().Select(owner => owner.ToString())];
        Assert.Superset(new HashSet<string> { "chunk map of inode 2 (/f)", "table of chunks", "block of a snapshot" },
            owners.ToHashSet());
        Assert.DoesNotContain(owners, owner => owner.Contains("unreadable", StringComparison.Ordinal));
    }

    [Fact]
    public void Each_kind_of_damage_is_named()
    {
        (string Text, Action Damage)[] cases =
        [
            ("blocks of chunks", () => Volume.ChangeSuper().ChunkBlocks++),
            ("bytes of fragments", () => Volume.ChangeSuper().FragmentBytes++),
            ("blocks of snapshots", () => Volume.ChangeSuper().Snapshots.HeldBlocks--),
            ("exclusive blocks", () => Volume.Catalog.Change(0).Exclusive--),
            ("the annex", () => Volume.ChangeSuper().Annex[(int)AnnexPage.Chunks] = -1),
            ("blocks in chunks of inode 2", () => File.ChunkBlocks++),
            ("a chunk beyond its end", () => File.Size--),
            ("a mask beyond", () => (File.ChunkMap[4], File.ChunkMap[2]) = (File.ChunkMap[2], 0)),
            ("wholly hidden", () => Volume.ChangeSystemBlock(File.ChunkMap[2]).Fill(0xff)),
            ("already used", () => Roots.FreeReference = FirstReference),
            ("invalid reference", () => Volume.References.Change(FirstReference).Bytes = 101),
            ("references to chunks", () => Roots.LastReference++),
            ("references of chunk 1", () => Volume.Chunks.AddReference(1)),
            ("too small", () => Roots.LastSlot = uint.MaxValue),
            ("is malformed", () => Roots.Slots.Change<ChunkRecord>(Volume, 1).DataFragments = 0),
            ("is malformed", () => Roots.Reserving.Remove(0)),
            ("reservations", () => Roots.Rings.Change<ReservationRing>(Volume, 1).Slots[0] = 1),
            ("is not free", () => Roots.FirstFreeSlot = 1),
            ("queued slots", () => Roots.FirstFreeSlot = 0),
        ];
        Work.Checkpoint(_volume.Pages);
        Assert.All(cases, known =>
        {
            _volume.Pages.RollbackTo(_volume.Pages.LastCheckpoint);
            known.Damage();
            Assert.Contains(ConsistencyCheck.Run(_volume.Service),
                problem => problem.Contains(known.Text, StringComparison.Ordinal));
        });
    }

    [Fact]
    public void Random_damage_never_throws_and_never_hangs()
    {
        const int Rounds = 500;
        long[] pages = [0, Volume.Layout.PageOfInode(_file.Inode),
            .. Owners().Where(owner => owner.Kind != PageKind.FreeBlock).Select(owner => owner.Page)];
        Work.Checkpoint(_volume.Pages);
        int noticed = 0;
        for (int seed = 0; seed < Rounds; seed++)
        {
            var random = new Random(seed);
            _volume.Pages.RollbackTo(_volume.Pages.LastCheckpoint);
            Damage(Region.Modify(pages[random.Next(pages.Length)] * Volume.BlockBytes, Volume.BlockBytes), random);
            Assert.All(Owners(), owner => Assert.NotEmpty(owner.ToString()));
            if (ConsistencyCheck.Run(_volume.Service).Count > 0)
            {
                noticed++;
            }
        }
        Assert.InRange(noticed, Rounds / 2, Rounds);
    }

    /// <summary>Changes words that are in use, to numbers that may be blocks, slots or references.</summary>
    private static void Damage(Span<byte> page, Random random)
    {
        int oneIn = random.GetItems<int>([1, 2, 10], 1)[0];
        foreach (ref long word in MemoryMarshal.Cast<byte, long>(page))
        {
            if (word != 0 && random.Next(oneIn) == 0)
            {
                word = random.GetItems<long>([0, -1, random.Next(250), ChunkReferences.First + random.Next(250),
                    random.NextInt64(), word ^ (1L << random.Next(64))], 1)[0];
            }
        }
    }
}

using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Diagnostics.Tables;
using BfsReplica.FileService.Storage;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;
using BfsTests.Snfsd;

namespace BfsTests.Rescue;

/// <summary>The check of snapshots finds what a walk of each one finds, and reads what they share once.</summary>
public sealed class SnapshotSurveyTests : IDisposable
{
    private const int PageBytes = Volume.BlockBytes;

    private static readonly FileHandle s_root = FileHandle.Root;
    private static readonly byte[] s_block = [.. Enumerable.Repeat((byte)1, PageBytes)];

    private readonly TestVolume _files = new(sizeBytes: 64 << 20);
    private readonly ScratchSpace _scratch = new(Path.GetTempPath());
    private readonly HashSet<long> _damagedPages = [];
    private long _damagedSlot;
    private long _pagesExamined;

    private Volume Volume => _files.Service.Volume;

    private DriveView Drive => new(_files.Pages.Window(0, _files.FoundingBytes), Volume,
        new UsedPages(Volume, page => page), offset =>
        {
            _pagesExamined++;
            return _damagedPages.Contains(offset / PageBytes);
        })
    { HasDamagedFragment = slot => slot == _damagedSlot };

    public void Dispose()
    {
        _files.Dispose();
        _scratch.Dispose();
    }

    [Fact]
    public void Twenty_snapshots_cost_little_more_than_one_even_if_they_share_a_damaged_page()
    {
        FileHandle large = _files.NewFile(s_root, "large"), crowded = _files.NewDirectory(s_root, "crowded");
        for (int i = 0; i < 3000; i++)
        {
            _files.Write(_files.NewFile(crowded, $"{i}"), 0, s_block);
            _files.Write(large, (ulong)i * PageBytes, s_block);
        }
        _files.CreateSnapshot("0");
        (_, long inodes, long pages) = Survey();
        Assert.InRange(inodes, 3000, 3100);
        for (int i = 1; i < 20; i++)
        {
            _files.Write(large, (ulong)i * 100 * PageBytes, [(byte)i]);
            _files.NewFile(crowded, $"new {i}");
            Assert.Equal(Errno.Ok, _files.CreateSnapshot($"{i}").Status);
        }

        (List<string> found, long moreInodes, long morePages) = Survey();
        Assert.Empty(found);
        Assert.InRange(moreInodes, inodes, inodes * 5 / 4);
        Assert.InRange(morePages, pages, pages * 5 / 4);

        _damagedPages.Add(Volume.OffsetOf(Volume.GetInode(large.Inode).Map[0]) / PageBytes);
        (found, moreInodes, _) = Survey();
        Assert.Equal(20, found.Count);
        Assert.Contains("/.snapshots/0/large: its data is damaged", found);
        Assert.InRange(moreInodes, inodes, inodes * 9 / 4);
    }

    [Fact]
    public void Random_damage_is_named_as_by_a_walk_of_each_snapshot()
    {
        MakeHistory(new Random(1));
        long walked = 0;
        Assert.Empty(Survey(inodes => walked += inodes == 1 ? 1 : 0));
        Assert.Equal(0, walked);
        _files.Pages.TakeCheckpoint(new(1));
        List<long> pages = [];
        for (long page = _files.Pages.NextUsedPage(1); page >= 0; page = _files.Pages.NextUsedPage(page + 1))
        {
            pages.Add(page);
        }
        int damaged = 0;
        for (int seed = 0; seed < TestSize.Of(80, 5000); seed++)
        {
            Spoil(new Random(seed), pages);
            List<string> expected = WalkEach();
            Assert.True(expected.SequenceEqual(Survey(_ => { })), $"seed {seed}: {string.Join('\n', expected)}");
            damaged += Math.Min(1, expected.Count);
            _files.Pages.RollbackTo(new(1));
            _damagedPages.Clear();
        }
        Assert.InRange(damaged, 8, int.MaxValue);
    }

    private void Spoil(Random random, List<long> pages)
    {
        _damagedSlot = random.Next(4 * (int)ChunkRoots.Of(Volume).LastSlot);
        for (int i = random.Next(3); i >= 0; i--)
        {
            long page = pages[random.Next(pages.Count)];
            Span<byte> content = _files.Pages.Window(page * PageBytes, PageBytes).Modify(0, PageBytes);
            // Most of a page is zeros that mean nothing.
            int at = random.Next(content.LastIndexOfAnyExcept((byte)0) + 1);
            at += Math.Max(0, content[at..].IndexOfAnyExcept((byte)0));
            if (random.Next(3) == 0)
            {
                _damagedPages.Add(page);
            }
            else
            {
                content[at] ^= (byte)(1 << random.Next(8));
            }
        }
    }

    private void MakeHistory(Random random)
    {
        FileHandle[] folders = [s_root, _files.NewDirectory(s_root, "a"), _files.NewDirectory(s_root, "b")];
        for (int step = 1; step <= 600; step++)
        {
            (FileHandle folder, string name) = Pick();
            (FileHandle otherFolder, string otherName) = Pick();
            Reply created = _files.Create(folder, name);
            FileHandle file = created.Status == Errno.Ok ? created.Attributes(1).Handle : default;
            int choice = random.Next(14);
            if (created.Status == Errno.Ok && choice >= 12)
            {
                new StoredChunks(_files).Write(file, window: random.Next(2), new byte[16 * PageBytes]);
            }
            else if (created.Status == Errno.Ok)
            {
                _ = choice switch
                {
                    0 => _files.Unlink(folder, name),
                    1 => _files.Rename(folder, name, otherFolder, otherName),
                    2 => _files.Link(file, otherFolder, otherName),
                    3 => _files.SetExtended(file, "user.a", [(byte)step]),
                    4 => _files.SetAttr(file, SetAttrMask.Size, size: (ulong)random.Next(20) * PageBytes),
                    5 => _files.Symlink(otherFolder, $"link {step}", new string('t', 1 + random.Next(600))),
                    6 => _files.Mkdir(otherFolder, $"folder {step}"),
                    _ => _files.Write(file, (ulong)((random.Next(2) << 20) + (random.Next(10, 15) * PageBytes)),
                        [(byte)step]),
                };
            }
            if (step % 100 == 0)
            {
                Assert.Equal(Errno.Ok, _files.CreateSnapshot($"{step}").Status);
                _files.FinishBackgroundWork();
            }
        }
        _files.NewFile(s_root, "later");

        (FileHandle, string) Pick() =>
            (folders[random.Next(folders.Length)], $"{random.Next(25)}{new string('n', 230)}");
    }

    private (List<string> Found, long Inodes, long Pages) Survey()
    {
        long inodes = 0, before = _pagesExamined;
        List<string> found = Survey(count => inodes += count);
        return (found, inodes, _pagesExamined - before);
    }

    private List<string> Survey(Action<long> onInodes) => Collect((snapshots, found) =>
    {
        using var survey = new SnapshotSurvey(Drive, _scratch, found, onInodes);
        survey.Run(snapshots);
    });

    private List<string> WalkEach() => Collect((snapshots, found) =>
    {
        foreach (SavedSnapshot snapshot in snapshots.All)
        {
            using var walk = new DriveWalk(Drive with { Volume = Volume.NewView().Select(snapshot.Entry) }, _scratch,
                readsRuns: false, damage => found.Add(damage, $"/.snapshots/{snapshot.Name}"));
            _ = walk.Entries().Count();
        }
    });

    private List<string> Collect(Action<SavedSnapshots, DamageList> check)
    {
        using var workspace = new Workspace(_scratch);
        var found = new DamageList(workspace);
        check(new SavedSnapshots(Volume, Drive.IsDamagedAt), found);
        return [.. found.Select(file => $"{file.Path}: {file.Problem}").Order(StringComparer.Ordinal)];
    }
}

using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsSim;

namespace BfsTests.Snfsd;

/// <summary>Files that one client removes while another may have them open.</summary>
public sealed class RetainedFilesTests : IDisposable
{
    private const long Second = 1_000_000_000;
    private static readonly FileHandle Root = FileHandle.Root;
    private readonly TestVolume _volume = new();

    public void Dispose()
    {
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        _volume.Dispose();
    }

    private TestVolume As(int client)
    {
        _volume.Client = client;
        return _volume;
    }

    private FileHandle NewFile(string name, int bytes = 10_000)
    {
        FileHandle file = As(0).NewFile(Root, name);
        for (int at = 0; at < bytes; at += 60_000)
        {
            Assert.Equal(Errno.Ok,
                _volume.Write(file, (ulong)at, ContentOf(file, Math.Min(60_000, bytes - at))).Status);
        }
        return file;
    }

    private static byte[] ContentOf(FileHandle file, int bytes) =>
        [.. Enumerable.Range(0, bytes).Select(i => (byte)(i + (file.Generation * 31)))];

    private void Removes(string name) => Assert.Equal(0, As(0).Unlink(Root, name).Body[0]);

    private void Reads(FileHandle file) => Assert.Equal(ContentOf(file, 10_000), As(1).Read(file, 0, 10_000).Body);

    private void IsGone(FileHandle file) => Assert.Equal(Errno.ESTALE, As(1).GetAttr(file).Status);

    /// <summary>Some operation that changes something.</summary>
    private void Pass(long seconds)
    {
        _volume.NextTime += seconds * Second;
        As(0).SetAttr(Root, SetAttrMask.MtimeNow);
    }

    [Fact]
    public void A_removed_file_stays_usable_while_a_client_claims_it()
    {
        FileHandle file = NewFile("file"), replaced = NewFile("replaced"), unused = NewFile("unused");
        NewFile("new");
        As(1).KeepOpen();
        Removes("file");
        Removes("unused");
        Assert.Equal(0, As(0).Rename(Root, "new", Root, "replaced").Body[0]);
        for (int i = 0; i < 10; i++)
        {
            Reads(file);
            Reads(replaced);
            Assert.Equal(Errno.Ok, As(1).Write(file, 200_000, [1]).Status);
            Assert.Equal(Errno.Ok, _volume.KeepOpen(file, replaced).Status);
            Pass(20);
        }
        IsGone(unused);
        Pass(11);
        IsGone(file);
        IsGone(replaced);
    }

    [Fact]
    public void No_file_is_retained_if_no_other_client_has_files_open()
    {
        FileHandle file = NewFile("file"), second = NewFile("second");
        As(0).KeepOpen(file);
        Removes("file");
        IsGone(file);
        As(1).KeepOpen();
        Pass(30);
        Removes("second");
        IsGone(second);
    }

    /// <summary>It had no need to say that it has files open.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_holder_of_a_delegation_keeps_its_open_files_when_the_delegation_ends(bool returns)
    {
        FileHandle file = NewFile("file");
        As(1).Delegate();
        Pass(100);
        if (returns)
        {
            As(0).Recall();
            As(1).Return();
        }
        else
        {
            As(0).Revoke();
        }
        Assert.Equal(Errno.Ok, As(0).Recall().Status);
        Removes("file");
        Reads(file);
    }

    [Fact]
    public void A_client_says_what_it_has_open_also_while_another_has_the_delegation()
    {
        FileHandle file = NewFile("file");
        As(1).KeepOpen();
        As(0).Delegate();
        Removes("file");
        Pass(20);
        Assert.Equal(Errno.Ok, As(1).KeepOpen(file).Status);
        Pass(20);
        As(0).Return();
        Reads(file);
    }

    /// <summary>The first releases it, and does not know that the other has it open too.</summary>
    [Fact]
    public void A_file_that_two_clients_have_open_stays_when_one_closes_it()
    {
        FileHandle file = NewFile("file");
        As(1).KeepOpen(file);
        Assert.Equal(1, As(0).Unlink(Root, "file", file).Body[0]);
        Assert.Equal(Errno.Ok, As(0).ReleaseOrphan(file).Status);
        Reads(file);
        Assert.Equal(Errno.EINVAL, As(0).ReleaseOrphan(file).Status);
    }

    [Fact]
    public void Unclaimed_files_count_as_free_and_are_evicted()
    {
        FileHandle used = NewFile("used");
        (ulong Blocks, ulong Inodes) before = _volume.Free();
        NewFile("large", 8_000_000);
        As(1).KeepOpen(used);
        Removes("used");
        As(1).KeepOpen(used);
        Removes("large");
        Assert.Equal(before, _volume.Free());
        NewFile("next", 14_000_000);
        Reads(used);
    }

    /// <summary>Else one client could fill the drive with what others remove.</summary>
    [Fact]
    public void Claimed_files_take_at_most_a_quarter_of_a_full_drive()
    {
        FileHandle[] files = [.. Enumerable.Range(0, 7).Select(i => NewFile($"file{i}", 2_000_000))];
        As(1).KeepOpen();
        for (int i = 0; i < files.Length; i++)
        {
            Removes($"file{i}");
        }
        As(1).KeepOpen(files);
        NewFile("next", 10_000_000);
        Assert.Equal(2, files.Count(f => As(1).GetAttr(f).Status == Errno.Ok));
    }

    [Fact]
    public void Bad_lists_are_refused()
    {
        Assert.Equal(Errno.EINVAL, _volume.KeepOpen(new FileHandle[FileLimits.MaxOpenHandles + 1]).Status);
        Assert.Equal(Errno.EINVAL, _volume.Call(FileOp.KeepOpen, (ref WireWriter w) => w.U16(1)).Status);
        Assert.Equal(Errno.Ok, _volume.KeepOpen(Root, default, new(5, 5)).Status);
    }

    /// <summary>Whatever the other does with names, what a client has open has its content.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Open_files_keep_their_content_when_their_names_change(ulong seed)
    {
        var random = new SimRandom(seed);
        var open = new HashSet<FileHandle>();
        As(1).KeepOpen();
        for (int i = 0; i < 5_000; i++)
        {
            (string name, string other) = ($"f{random.Below(20)}", $"f{random.Below(20)}");
            switch (random.Below(6))
            {
                case 0 or 1 when As(0).Lookup(Root, name).Status == Errno.ENOENT:
                    NewFile(name);
                    break;
                case 1:
                    As(0).Rename(Root, name, Root, other);
                    break;
                case 2:
                    As(0).Unlink(Root, name);
                    break;
                case 3 when As(1).Lookup(Root, name) is { Status: Errno.Ok } found && open.Count < 10:
                    open.Add(found.Handle);
                    break;
                case 4 when open.Count > 0:
                    open.Remove(open.ElementAt(random.Below(open.Count)));
                    break;
                default:
                    Pass(random.Below(20));
                    As(1).KeepOpen([.. open]);
                    break;
            }
            Assert.All(open, Reads);
        }
        Assert.Empty(ConsistencyCheck.Run(_volume.Service));
        open.Clear();
        Pass(31);
        for (int i = 0; i < 20; i++)
        {
            Pass(0);
        }
        Assert.Equal(_volume.ListAll(Root).Count - 1,
            (int)(_volume.Service.Volume.Super.InodeCount - _volume.Free().InodesFree));
    }
}

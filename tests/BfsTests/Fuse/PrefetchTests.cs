using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>A program that reads files in listing order finds the next ones prefetched.</summary>
public sealed class PrefetchTests : IDisposable
{
    private const int Files = 60;

    private readonly TestDrive _drive = TestDrive.Started(stepNanos: 1);
    private readonly EncodedMount _mount;
    private readonly List<(FileHandle File, byte Content)> _listed;
    private int _asked;

    public PrefetchTests()
    {
        _mount = new EncodedMount(_drive);
        for (byte i = 0; i < Files; i++)
        {
            MakeElsewhere(i);
        }
        _listed = List(FileHandle.Root);
        _drive.Own.Executing = () => _asked++;
    }

    public void Dispose() => _drive.Dispose();

    /// <summary>Its name is its content.</summary>
    private void MakeElsewhere(byte number) => MakeElsewhere(FileHandle.Root, number);

    private void MakeElsewhere(FileHandle directory, byte number)
    {
        byte content = (byte)('0' + number);
        FileHandle file = _drive.Other.HandleFrom(Ops.Create(directory, $"{(char)content}"));
        _drive.Other.Succeed(Ops.Write(file, 0, [content]));
    }

    private int Invoke(byte[] operation, byte[] body)
    {
        ValueTask<InvokeResult> result = _mount.InvokeAsync(operation, body);
        Assert.True(result.IsCompletedSuccessfully);
        return result.Result.BodyBytes;
    }

    private void OpenAll(IEnumerable<(FileHandle, byte)> files)
    {
        byte[] body = new byte[Limits.MaxResultBytes];
        foreach ((FileHandle file, byte content) in files)
        {
            int length = Invoke(Ops.Open(file), body);
            Assert.Equal([content], body[FileAttributes.WireBytes..length]);
        }
    }

    [Fact]
    public void Each_file_is_asked_for_once()
    {
        OpenAll(_listed);
        Assert.Equal(Files, _asked);
        OpenAll(_listed);
        Assert.Equal(Files, _asked);
    }

    [Fact]
    public void A_file_with_several_names_is_prefetched_once()
    {
        // The scan is detected before it reaches these names.
        ulong first = NameHash.KeyOf([_listed[4].Content]);
        foreach (byte name in Enumerable.Range(128, 128).Select(i => (byte)i).Where(n => NameHash.KeyOf([n]) > first))
        {
            _drive.Other.Execute(Ops.Link(_listed[^1].File, FileHandle.Root, $"{(char)name}"));
        }
        List<(FileHandle File, byte)> names = List(FileHandle.Root);
        Assert.True(names.Count > 2 * Files);
        (_drive.Own.IsCutOff, _asked) = (true, 0);
        foreach ((FileHandle file, _) in names)
        {
            Task opened = _mount.InvokeAsync(Ops.Open(file), new byte[Limits.MaxResultBytes]).AsTask();
            _drive.Own.CompleteInAnyOrder(new BfsSim.SimRandom(1));
            Assert.True(opened.IsCompletedSuccessfully);
        }
        Assert.Equal(Files, _asked);
    }

    [Fact]
    public void Opens_in_another_order_prefetch_nothing()
    {
        _listed.Reverse();
        OpenAll(_listed[..10]);
        Assert.Equal(10, _asked);
    }

    [Fact]
    public void An_open_waits_for_a_prefetch_in_flight_and_sees_what_was_changed_meanwhile()
    {
        OpenAll(_listed[..1]);
        _drive.Own.IsCutOff = true;
        byte[][] bodies = [new byte[Limits.MaxResultBytes], new byte[Limits.MaxResultBytes]];
        Task<InvokeResult>[] openings = [.. bodies.Select((body, i) =>
            _mount.InvokeAsync(Ops.Open(_listed[1 + i].File), body).AsTask())];
        // The second, and those after it; nothing twice.
        Assert.InRange(_drive.Own.Outstanding, 8, 20);
        _drive.Other.Execute(Ops.Write(_listed[2].File, 0, [.. "new"u8]));
        while (_drive.Own.Outstanding > 0)
        {
            _drive.Own.CompleteLast();
        }
        Assert.Equal("new"u8, bodies[1].AsSpan(FileAttributes.WireBytes, 3));
        Assert.All(openings, o => Assert.True(o.IsCompletedSuccessfully));
    }

    private FileHandle[] MakeDirectories(int count)
    {
        FileHandle[] directories = MakeDirectories(FileHandle.Root, count);
        List(FileHandle.Root);
        return directories;
    }

    private FileHandle[] MakeDirectories(FileHandle parent, int count)
    {
        FileHandle[] directories = [.. Enumerable.Range(0, count).Select(i =>
            _drive.Other.HandleFrom(Ops.Mkdir(parent, $"directory {i}")))];
        foreach (FileHandle directory in directories)
        {
            for (byte i = 0; i < 5; i++)
            {
                MakeElsewhere(directory, i);
            }
        }
        return directories;
    }

    private List<(FileHandle File, byte Content)> List(FileHandle directory)
    {
        byte[] body = new byte[Limits.MaxResultBytes];
        int length = Invoke(Ops.Readdir(directory), body);
        List<(FileHandle, byte)> files = [];
        for (WireReader listing = new(body.AsSpan(0, length)); listing.Remaining > 0;)
        {
            listing.U64();
            FileHandle file = listing.Attributes().Handle;
            if (listing.Name() is [var only and not (byte)'.'])
            {
                files.Add((file, only));
            }
        }
        return files;
    }

    /// <summary>In whatever order: git goes by names.</summary>
    [Fact]
    public void A_tree_walk_waits_for_few_directories()
    {
        FileHandle[] directories = MakeDirectories(40);
        int waited = 0;
        foreach (FileHandle directory in directories)
        {
            int before = _asked;
            List(directory);
            if (_asked - before == 1)
            {
                waited++;
            }
        }
        // Each is asked for once, and the root was listed again.
        Assert.Equal(directories.Length + 1, _asked);
        Assert.InRange(waited, 0, 30);
    }

    [Fact]
    public void A_walk_in_listing_order_waits_at_the_beginning_only()
    {
        foreach (FileHandle directory in MakeDirectories(FileHandle.Root, 40))
        {
            MakeDirectories(directory, 3);
        }
        _drive.Own.IsCutOff = true;
        Assert.InRange(WaitsOfWalk(FileHandle.Root), 1, 8);
        Assert.Equal(1 + 40 + (40 * 3), _asked);
    }

    private int WaitsOfWalk(FileHandle directory)
    {
        (Credentials root, DirectoryPage page) = (new Credentials(0, 0, []), new DirectoryPage());
        bool isKnown = _mount.Stack.DirectoryReader.TryList(root, directory, 0, FileLimits.MaxTransferBytes, page);
        Task listed = isKnown ? Task.CompletedTask
            : _mount.Stack.DirectoryReader.ListAsync(root, directory, 0, FileLimits.MaxTransferBytes, page, null)
                .AsTask();
        _drive.Own.CompleteInAnyOrder(new BfsSim.SimRandom(1));
        Assert.True(listed.IsCompletedSuccessfully);
        return (isKnown ? 0 : 1) + page.Entries.ToArray().Where(entry => entry.Name.AsSpan().StartsWith("directory"u8))
            .Sum(entry => WaitsOfWalk(entry.Attributes.Handle));
    }

    [Fact]
    public void A_scan_of_one_directory_prefetches_in_the_next_one_too()
    {
        FileHandle[] directories = MakeDirectories(2);
        OpenAll(List(directories[0]));
        List<(FileHandle, byte)> next = List(directories[1]);
        OpenAll(next[..1]);
        int before = _asked;
        OpenAll(next);
        Assert.Equal(before, _asked);
    }
}

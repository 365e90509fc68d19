using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;
using static BfsTests.Fuse.KernelMount;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>Calls that come through names in the kernel's cache which another mount has changed.</summary>
public sealed class KernelDentriesTests : IDisposable
{
    private readonly KernelMount _mount = new();

    public void Dispose() => _mount.Dispose();

    [Fact]
    public void Leased_names_cost_an_open_nothing()
    {
        ulong directory = _mount.Reply<FuseEntryOut>(FuseOpcode.Mkdir, Root, Bytes(new FuseMkdirIn { Mode = 0x1ed }),
            Name("d")).NodeId;
        Assert.Equal(directory, _mount.LookUp(Root, "d"));
        (ulong file, ulong handle) = _mount.Create(directory, "new");
        _mount.Write(file, handle, 0, "text");
        _mount.Close(file, handle);
        Rename(directory, "new", Root, "f");
        _mount.Close(file, _mount.Open(file));
        _mount.Operations.Clear();
        Assert.Equal("text", _mount.Read(file, _mount.Open(file)));
        Assert.Equal((0, 0), (_mount.Operations.Count, _mount.Invalidations.Count));
    }

    [Fact]
    public void A_name_that_is_still_right_costs_one_lookup_after_its_directory_changed()
    {
        _mount.MakeElsewhere(Root, "f");
        ulong file = _mount.LookUp(Root, "f");
        _mount.MakeElsewhere(Root, "other");
        _mount.Operations.Clear();
        _mount.Open(file);
        _mount.Open(file);
        Assert.Single(_mount.Operations);
    }

    [Fact]
    public void A_file_is_not_truncated_through_a_name_that_it_has_lost()
    {
        const uint truncate = 0x200;
        _mount.MakeElsewhere(Root, "doc", "old");
        ulong old = _mount.LookUp(Root, "doc");
        _mount.RenameElsewhere(Root, "doc", "doc~");
        ulong fresh = _mount.MakeElsewhere(Root, "doc");
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(old, WriteOnly | truncate));
        Assert.Equal(fresh, _mount.LookUp(Root, "doc"));
        Assert.Equal(Errno.Ok, _mount.TryOpen(fresh, WriteOnly | truncate));

        // Another thread passed the old name before the kernel dropped it.
        _mount.Kernel.Pid++;
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(old));
        Assert.Equal("old", _mount.Read(old, _mount.Open(_mount.LookUp(Root, "doc~"))));
    }

    [Fact]
    public void A_link_after_a_close_that_gave_ESTALE_is_not_taken_for_a_retry()
    {
        _mount.MakeElsewhere(Root, "log");
        _mount.MakeElsewhere(Root, "doc");
        (ulong log, ulong doc) = (_mount.LookUp(Root, "log"), _mount.LookUp(Root, "doc"));
        ulong handle = _mount.Open(log, WriteOnly);
        // This mount sends no heartbeats, so the replicas free the replaced file.
        _mount.RenameElsewhere(Root, "doc", "log");
        _mount.Drive.Skip(TimeSpan.FromHours(1));
        _mount.Drive.DoChores();
        _mount.Write(log, handle, 0, "text");
        Assert.Equal(Errno.ESTALE,
            _mount.Status(FuseOpcode.Flush, log, Bytes(new FuseFlushIn { FileHandle = handle })));
        Assert.Equal(Errno.ESTALE,
            _mount.Status(FuseOpcode.Link, Root, Bytes(new FuseLinkIn { OldNodeId = doc }), Name("copy")));
    }

    [Fact]
    public void A_link_after_another_call_s_retry_is_checked_and_its_own_retry_is_not()
    {
        foreach (string name in (string[])["a", "b", "new a", "new b"])
        {
            _mount.MakeElsewhere(Root, name);
        }
        (ulong a, ulong b) = (_mount.LookUp(Root, "a"), _mount.LookUp(Root, "b"));
        // An open makes the replicas retain the replaced files, without a name.
        _mount.Open(a);
        _mount.RenameElsewhere(Root, "new a", "a");
        _mount.RenameElsewhere(Root, "new b", "b");
        Assert.Equal(Errno.ESTALE, Link(a, "first"));
        Assert.Equal(Errno.Ok, Link(_mount.LookUp(Root, "a"), "first"));
        Assert.Equal(Errno.ESTALE, Link(b, "second"));
        // By a descriptor, the retry has the same source.
        Assert.Equal(Errno.ENOENT, Link(b, "second"));

        Errno Link(ulong file, string name) =>
            _mount.Status(FuseOpcode.Link, Root, Bytes(new FuseLinkIn { OldNodeId = file }), Name(name));
    }

    [Fact]
    public void A_long_listing_leaves_room_for_the_dentries_of_opens()
    {
        using KernelMount mount = new(maxDentries: 16);
        for (int i = 0; i < 40; i++)
        {
            mount.MakeElsewhere(Root, $"name{i}");
        }
        ulong handle = mount.Reply<FuseOpenOut>(FuseOpcode.OpenDir, Root, Bytes(new FuseOpenIn())).FileHandle;
        Assert.Equal(Errno.Ok,
            mount.Status(FuseOpcode.ReadDirPlus, Root, Bytes(new FuseReadIn { FileHandle = handle, Size = 32_768 })));
        Assert.Equal(Errno.Ok, mount.TryOpen(mount.LookUp(Root, "name7")));
    }

    [Fact]
    public void A_name_is_checked_where_this_mount_has_moved_it()
    {
        _mount.MakeDirectoryElsewhere(Root, "d");
        ulong directory = _mount.LookUp(Root, "d"), file = _mount.Create(Root, "f").Node;
        Rename(Root, "f", directory, "g");
        Assert.Equal(Errno.Ok, _mount.TryOpen(file));
        _mount.RenameElsewhere(directory, "g", "h");
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(file));
    }

    [Theory]
    [InlineData("open")]
    [InlineData("opendir")]
    [InlineData("create")]
    [InlineData("readlink")]
    [InlineData("link")]
    [InlineData("lookup")]
    public void A_call_below_a_directory_that_was_replaced_is_repeated(string call)
    {
        ulong old = _mount.MakeDirectoryElsewhere(Root, "d");
        _mount.MakeElsewhere(old, "f");
        _mount.MakeLinkElsewhere(old, "l", "f");
        (ulong file, ulong link) = (_mount.LookUp(_mount.LookUp(Root, "d"), "f"), _mount.LookUp(old, "l"));
        _mount.RenameElsewhere(Root, "d", "d.old");
        _mount.MakeElsewhere(_mount.MakeDirectoryElsewhere(Root, "d"), "new");
        Errno Call() => call switch
        {
            "open" => _mount.TryOpen(file),
            "opendir" => _mount.Status(FuseOpcode.OpenDir, old, Bytes(new FuseOpenIn())),
            "create" => _mount.Status(FuseOpcode.Create, old, Bytes(new FuseCreateIn { Mode = 0x81a4 }), Name("g")),
            "readlink" => _mount.Status(FuseOpcode.Readlink, link),
            "link" => _mount.Status(FuseOpcode.Link, Root, Bytes(new FuseLinkIn { OldNodeId = file }), Name("g")),
            _ => _mount.Status(FuseOpcode.Lookup, old, Name("new")),
        };
        Assert.Equal(Errno.ESTALE, Call());
        // It began at a descriptor, so that the kernel comes again without looking "d" up.
        Assert.Equal(call == "lookup" ? Errno.ENOENT : Errno.Ok, Call());
    }

    [Fact]
    public void A_name_that_is_in_neither_directory_can_be_made()
    {
        _mount.MakeDirectoryElsewhere(Root, "d");
        ulong old = _mount.LookUp(Root, "d");
        _mount.RemoveDirectoryElsewhere(Root, "d");
        _mount.MakeDirectoryElsewhere(Root, "d");
        Assert.Equal(Errno.ENOENT, _mount.Status(FuseOpcode.Lookup, old, Name("new")));
    }

    [Fact]
    public void A_repeated_call_follows_a_symbolic_link_that_is_replaced_again()
    {
        Swap("0");
        ulong first = _mount.LookUp(Root, "current");
        Swap("1");
        Assert.Equal(Errno.ESTALE, _mount.Status(FuseOpcode.Readlink, first));
        ulong second = _mount.LookUp(Root, "current");
        Swap("2");
        Assert.Equal(1ul, _mount.Reply<FuseAttrOut>(FuseOpcode.GetAttr, second).Attr.Size);
        Assert.Equal("1"u8, _mount.Kernel.Ask(FuseOpcode.Readlink, second).Body);

        void Swap(string target)
        {
            _mount.MakeLinkElsewhere(Root, "next", target);
            _mount.RenameElsewhere(Root, "next", "current");
        }
    }

    [Fact]
    public void The_call_after_a_repeated_stat_is_checked_again()
    {
        _mount.MakeElsewhere(_mount.MakeDirectoryElsewhere(Root, "d"), "f");
        _mount.MakeLinkElsewhere(Root, "l", "0");
        (ulong directory, ulong link) = (_mount.LookUp(Root, "d"), _mount.LookUp(Root, "l"));
        _mount.MakeElsewhere(Root, "next");
        _mount.RenameElsewhere(Root, "next", "l");
        _mount.RenameElsewhere(Root, "d", "e");
        Assert.Equal(Errno.ESTALE, _mount.Status(FuseOpcode.GetAttr, link));
        Assert.Equal(0ul, _mount.Reply<FuseEntryOut>(FuseOpcode.Lookup, Root, Name("l")).EntryValid);
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(_mount.LookUp(directory, "f")));
        _mount.PassSeconds(3);
        Assert.Equal(1ul, _mount.Reply<FuseEntryOut>(FuseOpcode.Lookup, Root, Name("l")).EntryValid);
    }

    [Fact]
    public void Names_expire()
    {
        _mount.MakeElsewhere(Root, "f");
        ulong file = _mount.LookUp(Root, "f");
        _mount.RenameElsewhere(Root, "f", "g");
        _mount.PassSeconds(4);
        Assert.Equal(Errno.Ok, _mount.TryOpen(file));
    }

    [Fact]
    public void Names_do_not_expire_while_a_call_waits_for_the_replicas()
    {
        _mount.MakeElsewhere(Root, "f");
        ulong file = _mount.LookUp(Root, "f");
        _mount.RenameElsewhere(Root, "f", "g");
        _mount.Drive.Own.IsCutOff = true;
        _mount.Kernel.Receive(Message(FuseOpcode.GetAttr, file, unique: 1, new byte[16]));
        _mount.PassSeconds(40);
        _mount.Kernel.Settle();
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(file));
    }

    /// <param name="seconds">For so long other threads have the directory's lock, each for a short request.</param>
    [Theory]
    [InlineData(10, Errno.ENOENT)]
    [InlineData(30, Errno.ESTALE)]
    internal void A_repeated_link_may_wait_for_the_lock_of_a_busy_directory(int seconds, Errno expected)
    {
        ulong backups = _mount.MakeDirectoryElsewhere(Root, "backups");
        Replace();
        ulong first = _mount.LookUp(Root, "doc");
        Replace();
        Assert.Equal(Errno.ESTALE, Link(first));
        ulong second = _mount.LookUp(Root, "doc");
        Replace();
        // The lookup of the new name's directory.
        _mount.LookUp(Root, "backups");
        KeepBusy(seconds);
        Assert.Equal(expected, Link(second));

        void Replace()
        {
            _mount.MakeElsewhere(Root, "next");
            _mount.RenameElsewhere(Root, "next", "doc");
        }

        Errno Link(ulong file) =>
            _mount.Status(FuseOpcode.Link, backups, Bytes(new FuseLinkIn { OldNodeId = file }), Name("doc"));
    }

    [Theory]
    [InlineData(10, Errno.Ok)]
    [InlineData(30, Errno.ESTALE)]
    internal void A_repeated_open_may_wait_for_the_lock_of_a_busy_directory(int seconds, Errno expected)
    {
        _mount.MakeElsewhere(Root, "doc");
        ulong first = _mount.LookUp(Root, "doc");
        Replace();
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(first));
        // The kernel revalidates its dentry, finds another file, and needs the lock to look the name up again.
        _mount.LookUp(Root, "doc");
        KeepBusy(seconds);
        ulong second = _mount.LookUp(Root, "doc");
        Replace();
        Assert.Equal(expected, _mount.TryOpen(second));

        void Replace()
        {
            _mount.MakeElsewhere(Root, "next");
            _mount.RenameElsewhere(Root, "next", "doc");
        }
    }

    [Theory]
    [InlineData(100u, "f")]
    [InlineData(0u, "g")]
    public void Names_are_cached_soon_after_a_repeated_open_whose_end_does_not_show(uint thread, string name)
    {
        _mount.Kernel.Pid = thread;
        _mount.MakeElsewhere(Root, "f");
        ulong file = _mount.LookUp(Root, "f");
        _mount.RenameElsewhere(Root, "f", "g");
        Assert.Equal(Errno.ESTALE, _mount.TryOpen(file));
        if (_mount.Status(FuseOpcode.Lookup, Root, Name(name)) == Errno.Ok)
        {
            _mount.Open(file);
        }
        KeepBusy(10);
        Assert.Equal(1ul, _mount.Reply<FuseEntryOut>(FuseOpcode.Lookup, Root, Name("g")).EntryValid);
    }

    /// <summary>Another thread has one request in progress at each tick.</summary>
    private void KeepBusy(int seconds)
    {
        for (uint i = 1; i <= seconds; i++)
        {
            _mount.Drive.Own.IsCutOff = true;
            _mount.Kernel.Receive(Message(FuseOpcode.Mkdir, Root, unique: 1_000_000 + i,
                [.. Bytes(new FuseMkdirIn { Mode = 0x1ed }), .. Name($"d{i}")], pid: 200));
            _mount.PassSeconds(1);
            _mount.Drive.Own.Reconnect();
            _mount.Kernel.Settle();
        }
    }

    private void Rename(ulong from, string name, ulong to, string newName) => Assert.Equal(Errno.Ok,
        _mount.Status(FuseOpcode.Rename, from, Bytes(new FuseRenameIn { NewDirectory = to }), Name(name),
            Name(newName)));
}

using System.Runtime.InteropServices;
using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>A holder is cut off until it loses its delegation, and another mount changes the same files.</summary>
public sealed class ConflictTests : IDisposable
{
    private static readonly Caller s_root = LoopMount.Root;

    private readonly PartialHolders _holders = new();
    private TimedMount _holder;

    public ConflictTests() => _holder = _holders.Mounts[0];

    private TestDrive Drive => _holders.Drive;

    private TimedMount Other => _holders.Mounts[1];

    private FileHandle Home => _holders.Homes[0];

    public void Dispose() => _holders.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_contested_save_goes_to_a_conflict_file_and_the_rest_arrives(bool unmounts)
    {
        CutOff();
        Rewrite(_holder, "warm7", "mine");
        Rewrite(_holder, "warm6", "uncontested");
        _holders.Save(_holder, Home, "new", "new");
        ComeBack(unmounts, () => Rewrite(Other, "warm7", "their longer text"));

        Assert.Equal(["their longer text", "uncontested", "new"], new[] { "warm7", "warm6", "new" }.Select(There));
        Conflict conflict = Assert.Single(_holder.Conflicts);
        Assert.Matches(@"^/home0/warm7\.conflict-laptop-2023111\d-\d{6}$", conflict.CopyPath);
        Assert.Equal(("/home0/warm7", "mine"), (conflict.Path, At(conflict.CopyPath)));
        Assert.Equal(1, _holder.Log.Count($"conflict: /home0/warm7: this machine's version is in {conflict.CopyPath}"));
        _holders.Save(_holder, Home, "later", "writable");
        Assert.Equal(("writable", Errno.Ok), (There("later"), _holder.FsyncDirectory(FileHandle.Root)));
        Assert.Equal(0, _holder.Store.Earlier.Count);
    }

    [Fact]
    public void A_contested_append_goes_behind_what_its_mount_knew()
    {
        OpenFile log = _holder.Open(Handle(_holder, "warm7"), OpenMode.Write | OpenMode.Append);
        CutOff();
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.WriteAsync(log, 1, " mine"u8, false, appends: true)));
        Assert.Equal(Errno.Ok, _holder.Flush(log));
        ComeBack(unmounts: false, () => _holders.Save(Other, Home, "warm7", "x theirs"));
        Assert.Equal(("x theirs", "x mine"), (There("warm7"), OnlyCopy()));
        Assert.Equal(1, _holder.Log.Count("on top of the file's present content"));
    }

    [Fact]
    public void The_rest_of_a_save_follows_it_into_the_conflict_file_until_the_file_is_locked()
    {
        OpenFile file = _holder.Open(Handle(_holder, "warm7"));
        CutOff();
        _holder.Write(file, 0, "first ");
        ComeBack(unmounts: false, () =>
        {
            Rewrite(Other, "warm7", "their longer text");
            _holder.Write(file, 6, "second ");
        });
        _holder.Write(file, 13, "third and more");
        AttributeChange cut = new(SetAttrMask.Size, 0, 0, 0, SizeBytes: 18, 0, 0);
        Assert.False(Drive.Wait(_holder.Files.SetAttrAsync(s_root, file.Handle, cut, file)).Failed);
        Assert.Equal(Errno.Ok, _holder.Fsync(file));
        Assert.Equal(("their longer text", "first second third"), (There("warm7"), OnlyCopy()));

        Assert.Equal("their longer text", Load(_holder, Home, "warm7"));
        Rewrite(_holder, "warm7", "resolved");
        Assert.Equal("resolved", There("warm7"));

        Assert.Equal(Errno.Ok, _holder.Lock(file));
        _holder.Write(file, 0, "a locked");
        Assert.Equal(Errno.Ok, _holder.Fsync(file));
        Assert.Equal(("a locked", "first second third"), (There("warm7"), OnlyCopy()));
    }

    [Fact]
    public void Holes_and_copies_through_a_diverted_descriptor_leave_the_original_alone()
    {
        const int large = 300_000;
        Rewrite(_holder, "warm6", new string('s', large));
        OpenFile source = _holder.Open(Handle(_holder, "warm6")), file = _holder.Open(Handle(_holder, "warm7"));
        CutOff();
        _holder.Write(file, 0, "mine");
        Assert.Equal(Errno.Ok, _holder.Flush(file));
        ComeBack(unmounts: false, () => Rewrite(Other, "warm7", "theirs"));

        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.AllocateAsync(file, 1, 2, AllocateChange.Free, call: null)));
        Assert.Equal(Errno.EOPNOTSUPP, Drive.Wait(_holder.Files.CopyAsync(source, 0, file, 0, large, null)).Error);

        Assert.Equal(("theirs", "m\0\0e"), (There("warm7"), OnlyCopy()));
    }

    [Fact]
    public void A_page_that_Windows_has_read_since_the_conflict_goes_to_the_original()
    {
        const int page = 4096;
        WindowsFileSystem windows = new(_holder.Files, s_root, () => Drive.ClockNanos / 1000);
        OpenedFile file =
            Drive.Wait(windows.OpenAsync(@"\home0\warm7", Windows.WindowsDrive.ReadWrite, FileMode.Open)).File!;
        CutOff();
        Rewrite(_holder, "warm7", new string('m', 2 * page));
        ComeBack(unmounts: false, () => Rewrite(Other, "warm7", new string('t', 2 * page)));

        byte[] pages = new byte[2 * page];
        Assert.Equal(page, Drive.Wait(windows.ReadAsync(file, page, pages.AsMemory(page), isPaging: true)).Value);
        pages.AsSpan(0, page).Fill((byte)'a');
        pages.AsSpan(page).Fill((byte)'b');
        Assert.Equal(2 * page, Drive.Wait(windows.WriteAsync(file, 0, pages, toEnd: false, isPaging: true)).Value);
        Assert.Equal(NtStatus.Success, Drive.Wait(windows.FlushAsync(file)));
        Drive.Idle(1.5);

        Assert.Equal(("tb", "am"), (PagesOf("warm7", 2), PagesOf(_holder.Conflicts[0].CopyPath.Split('/')[^1], 2)));
    }

    /// <summary>The kernel writes three whole pages back, of which it has read the second since the conflict.</summary>
    [Fact]
    public void A_mapped_page_goes_to_the_file_whose_content_it_has()
    {
        const int page = 4096;
        TestKernel kernel = _holder.NewKernel();
        Latch dropping = new();
        ulong node = Handle(_holder, "warm7").Packed;
        ulong handle = MemoryMarshal.Read<FuseOpenOut>(kernel.Ask(FuseOpcode.Open, node,
            TestKernel.Bytes(new FuseOpenIn { Flags = KernelMount.ReadWrite })).Body).FileHandle;
        kernel.InvalidatePages = (_, _) => dropping.WaitAsync();
        CutOff();
        Rewrite(_holder, "warm7", new string('m', 3 * page));
        ComeBack(unmounts: false, () => Rewrite(Other, "warm7", new string('t', 3 * page)));

        kernel.Ask(FuseOpcode.Read, node,
            TestKernel.Bytes(new FuseReadIn { FileHandle = handle, Offset = page, Size = page }));
        WriteBack("abc");
        Assert.Equal(("tbt", "amc"), (PagesOf("warm7"), PagesOf(_holder.Conflicts[0].CopyPath.Split('/')[^1])));
        dropping.Set();
        WriteBack("d");
        Assert.Equal(("dbt", "amc"), (PagesOf("warm7"), PagesOf(_holder.Conflicts[0].CopyPath.Split('/')[^1])));

        void WriteBack(string letters)
        {
            byte[] pages = [.. letters.SelectMany(letter => Enumerable.Repeat((byte)letter, page))];
            FuseWriteIn write = new()
            {
                FileHandle = handle,
                Size = (uint)pages.Length,
                WriteFlags = FuseConstants.WriteCache,
            };
            Assert.Equal(0, kernel.Ask(FuseOpcode.Write, node, TestKernel.Bytes(write), pages).Error);
            Drive.Idle(1.5);
        }
    }

    /// <summary>The letter that fills each page, as the other mount reads it.</summary>
    private string PagesOf(string name, int count = 3)
    {
        const int page = 4096;
        byte[] content = new byte[count * page];
        OpenFile file = Other.Open(Handle(Other, name), OpenMode.Read);
        Assert.Equal(content.Length, Drive.Wait(Other.Files.ReadAsync(file, 0, content, call: null)).Value);
        Other.Files.Release(file);
        return string.Concat(content.Chunk(page).Select(one => (char)one.Distinct().Single()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_conflict_is_reported_with_the_present_path_of_its_directory(bool unmounts)
    {
        CutOff();
        Rewrite(_holder, "warm7", "mine");
        ComeBack(unmounts, () =>
        {
            Rewrite(Other, "warm7", "theirs");
            Assert.Equal(Errno.Ok, Drive.Wait(Other.Files.RenameAsync(s_root, FileHandle.Root, "home0"u8,
                _holders.Homes[1], "moved"u8, RenameFlags.None)));
        });
        Assert.Equal(("/home1/moved/warm7", "mine"), (_holder.Conflicts[0].Path, OnlyCopy()));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_copy_whose_name_is_taken_arrives_before_its_original_goes(bool unmounts)
    {
        CutOff();
        _holders.Save(_holder, Home, "copy", "only copy");
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.UnlinkAsync(s_root, Home, "warm7"u8)));
        ComeBack(unmounts, () => _holders.Save(Other, Home, "copy", "theirs"));
        Assert.Equal(("theirs", "only copy", null), (There("copy"), OnlyCopy(), There("warm7")));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_save_by_rename_replaces_no_change_of_another_mount(bool unmounts)
    {
        CutOff();
        foreach (string text in new[] { "first", "second" })
        {
            _holders.Save(_holder, Home, "temporary", text);
            Rename("temporary", "warm7");
        }
        ComeBack(unmounts, () => Rewrite(Other, "warm7", "theirs"));
        Assert.Equal(("theirs", "second", null), (There("warm7"), OnlyCopy(), There("temporary")));
    }

    [Fact]
    public void A_save_that_moves_the_old_version_aside_leaves_a_changed_file_in_place()
    {
        CutOff();
        Rename("warm7", "backup");
        _holders.Save(_holder, Home, "warm7", "mine");
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.UnlinkAsync(s_root, Home, "backup"u8)));
        ComeBack(unmounts: false, () =>
        {
            Rewrite(Other, "warm7", "theirs");
            _holders.Save(Other, Home, "backup", "their backup");
        });
        Assert.Equal([Resolution.Skipped, Resolution.Diverted], _holder.Conflicts.Select(one => one.Resolution));
        Assert.Equal(("theirs", "their backup"), (There("warm7"), There("backup")));
        Assert.Equal("mine", At(_holder.Conflicts[1].CopyPath));
    }

    [Fact]
    public void The_removal_and_the_new_mode_of_a_changed_file_are_skipped()
    {
        FileHandle changed = Handle(_holder, "warm6");
        uint before = _holder.Find("warm6", Home).Value.Mode;
        CutOff();
        AttributeChange mode = new(SetAttrMask.Mode, Mode: 0x1ff, 0, 0, 0, 0, 0);
        Assert.False(Drive.Wait(_holder.Files.SetAttrAsync(s_root, changed, mode)).Failed);
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.UnlinkAsync(s_root, Home, "warm6"u8)));
        ComeBack(unmounts: false, () => Rewrite(Other, "warm6", "theirs"));
        Assert.Equal(("theirs", before), (There("warm6"), Drive.AttributesOf(changed).Mode));
        Assert.Equal(1, _holder.Log.Count("/home0/warm6: a change of its attributes was skipped"));
        Assert.Equal(1, _holder.Log.Count("/home0/warm6: its removal was skipped"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Files_of_a_removed_directory_go_to_the_nearest_one_for_their_owner_alone(bool unmounts)
    {
        FileHandle gone = Drive.Wait(_holder.Files.MkdirAsync(s_root, Home, "gone"u8, 0x1c0)).Value.Handle;
        CutOff();
        FileHandle below = Drive.Wait(_holder.Files.MkdirAsync(s_root, gone, "below"u8, 0x1ed)).Value.Handle;
        _holders.Save(_holder, below, "deep", "deep text");
        ComeBack(unmounts, () => Assert.Equal(Errno.Ok, Drive.Wait(Other.Files.RmdirAsync(s_root, Home, "gone"u8))));

        string path = Assert.Single(_holder.Conflicts).CopyPath;
        Assert.StartsWith("/home0/below.conflict-", path, StringComparison.Ordinal);
        Assert.Equal("deep text", At(path + "/deep"));
        Assert.Equal(0x1c0u, Other.Find(path.Split('/')[^1], Home).Value.Mode & ModeBits.Permissions);
    }

    [Fact]
    public void A_write_to_a_removed_file_gets_a_conflict_file_and_one_to_a_temporary_file_none()
    {
        OpenFile temporary = _holder.Open(Handle(_holder, "warm6"));
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.UnlinkAsync(s_root, Home, "warm6"u8)));
        CutOff();
        _holder.Write(temporary, 0, "scratch");
        Rewrite(_holder, "warm7", "mine");
        ComeBack(unmounts: true,
            () => Assert.Equal(Errno.Ok, Drive.Wait(Other.Files.UnlinkAsync(s_root, Home, "warm7"u8))));
        Assert.Equal((null, "mine"), (There("warm7"), OnlyCopy()));
    }

    [Fact]
    public void The_longest_name_gets_a_conflict_name_that_is_cut_between_characters()
    {
        string name = "x" + new string('é', 127);
        CutOff();
        _holders.Save(_holder, Home, name, "mine");
        ComeBack(unmounts: false, () => _holders.Save(Other, Home, name, "theirs"));
        Assert.Equal(("theirs", "mine"), (There(name), OnlyCopy()));
        Assert.Contains("é.conflict-laptop-", _holder.Conflicts[0].CopyPath, StringComparison.Ordinal);
    }

    [Fact]
    public void What_the_drive_refuses_everywhere_is_saved_before_its_original_goes_and_sent_by_the_next_mount()
    {
        CutOff();
        _holders.Save(_holder, Home, "copy", "only copy");
        Rewrite(_holder, "warm6", "refused");
        ComeBack(unmounts: false, () =>
        {
            _holders.Save(Other, Home, "unrelated", "theirs");
            Drive.Execute(from: null, new SealCommand(true).Encode(), readOnly: false);
        });
        Assert.Equal([Resolution.Saved, Resolution.Saved], _holder.Conflicts.Select(one => one.Resolution));
        Assert.Equal((4, Errno.EIO), (_holder.Store.Earlier.Count, _holder.FsyncDirectory(FileHandle.Root)));

        Drive.Execute(from: null, new SealCommand(false).Encode(), readOnly: false);
        Rewrite(_holder, "warm6", "saved again");
        Assert.Equal(Errno.Ok, _holder.FsyncDirectory(Home));
        CutOff();
        ComeBack(unmounts: true, () => { });
        Assert.Equal(("only copy", "saved again", "refused"), (There("copy"), There("warm6"), OnlyCopy()));
        Assert.Equal(0, _holder.Store.Earlier.Count);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_save_that_finds_no_space_replaces_and_removes_no_file(bool unmounts)
    {
        string text = new('m', 12_000);
        CutOff();
        _holders.Save(_holder, Home, "tmp", text);
        Rename("tmp", "warm7");
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.UnlinkAsync(s_root, Home, "warm6"u8)));
        ComeBack(unmounts, () =>
        {
            _holders.Save(Other, Home, "unrelated", "theirs");
            LimitSpace(bytes: 1);
        });
        Assert.Equal(("x", "x"), (There("warm7"), There("warm6")));
        Assert.Equal(1, _holder.Log.Count("/home0/warm6: its removal was skipped"));

        LimitSpace(bytes: 0);
        CutOff();
        ComeBack(unmounts: true, () => { });
        Assert.Equal(("x", text[..100]), (There("warm7"), OnlyCopy()));

        void LimitSpace(ulong bytes) =>
            Drive[1].Succeed(Ops.SetQuota(FileHandle.Root, QuotaKind.Directory, 0, bytes, files: 0));
    }

    [Fact]
    public void The_rename_of_a_refused_file_is_saved_with_it()
    {
        CutOff();
        _holders.Save(_holder, Home, "tmp", "mine");
        Rename("tmp", "notes");
        ComeBack(unmounts: false, () =>
        {
            _holders.Save(Other, Home, "unrelated", "theirs");
            Drive.Execute(from: null, new SealCommand(true).Encode(), readOnly: false);
        });
        Drive.Execute(from: null, new SealCommand(false).Encode(), readOnly: false);
        CutOff();
        ComeBack(unmounts: true, () => { });
        Assert.Equal((null, "mine"), (There("tmp"), There("notes")));
    }

    [Fact]
    public void The_conflict_file_has_the_content_that_no_read_returns_because_it_is_in_a_chunk()
    {
        OpenFile file = _holder.Open(Handle(_holder, "warm7"));
        CutOff();
        _holder.Write(file, 1, " mine");
        Assert.Equal(Errno.Ok, _holder.Flush(file));
        ComeBack(unmounts: false, () =>
        {
            _holders.Save(Other, Home, "warm7", "x theirs");
            Drive[0].FailNext(FileOp.Read, Errno.EREMOTE);
        });
        Assert.Equal(("x mine", false), (OnlyCopy(), _holder.Conflicts[0].IsPartial));
        Assert.Contains(FileOp.Clone, Drive[0].Log);
    }

    [Fact]
    public void The_next_mount_repeats_no_change_whose_result_was_lost()
    {
        OpenFile log = _holder.Open(Handle(_holder, "warm7"), OpenMode.Write | OpenMode.Append);
        CutOff();
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.WriteAsync(log, 1, " once"u8, false, appends: true)));
        Drive.Idle(0.02);
        Drive[0].Advance(new BfsSim.SimRandom(1));
        ComeBack(unmounts: true, () => { });
        Assert.Equal(("x once", 0), (There("warm7"), _holder.Conflicts.Count));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public void A_mount_with_the_same_key_on_another_machine_costs_neither_side_a_change(int queued)
    {
        string[] contested = ["warm4", "warm5", "warm6", "warm7"];
        Assert.Equal(Errno.Ok, _holder.FsyncDirectory(Home));
        CutOff();
        Rewrite(_holder, "warm7", "mine");
        _holders.Save(_holder, Home, "tmp", "my save");
        Rename("tmp", "warm6");
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.UnlinkAsync(s_root, Home, "warm5"u8)));
        Rename("warm4", "moved");
        _holders.Save(_holder, Home, "lock", "");
        Assert.Equal(Errno.Ok, Drive.Wait(_holder.Files.UnlinkAsync(s_root, Home, "lock"u8)));
        _holders.Save(_holder, Home, "new", "new");
        ComeBack(unmounts: true, () =>
        {
            Drive[0].Reconnect();
            TimedMount twin = _holder.MountElsewhere();
            Array.ForEach(contested, name => _holders.Save(twin, Home, name, "twin"));
            for (int i = 0; twin.Mutator.Predicted < queued; i++)
            {
                _holders.Save(twin, Home, $"more{i}", "twin");
            }
            Assert.Equal(Errno.Ok, twin.FsyncDirectory(Home));
            Drive[0].IsCutOff = true;
            Assert.Equal(0, twin.EndOffline());
        });
        Assert.All(contested, name => Assert.Equal("twin", There(name)));
        Assert.Equal(("new", null, null), (There("new"), There("moved"), There("lock")));
        Assert.Equal(1, _holder.Log.Count("/home0/moved: the rename of warm4 to this name was skipped"));
        Assert.Equal(["mine", "my save"],
            _holder.Conflicts.Where(one => one.Resolution == Resolution.Diverted).Select(one => At(one.CopyPath)));
        Assert.Equal(1, _holder.Log.Count("/home0/warm5: its removal was skipped"));
    }

    [Fact]
    public void Saved_changes_whose_numbers_are_unknown_replace_nothing_if_they_have_executed()
    {
        _holders.Save(_holder, Home, "warm7", "old");
        CutOff();
        Rename("warm7", "backup");
        _holders.Save(_holder, Home, "warm7", "new");
        Drive.Idle(0.02);
        Drive[0].Advance(new BfsSim.SimRandom(1));
        ComeBack(unmounts: true, () => _holder.Store.Write(_holder.Store.Earlier with { First = null }));
        Assert.Equal(("old", "new"), (There("backup"), There("warm7")));
    }

    [Fact]
    public void A_mount_that_is_killed_while_it_sends_saved_changes_loses_and_repeats_none()
    {
        int steps = 0;
        while (KillDelivery(steps))
        {
            steps++;
        }
        Assert.True(steps > 5);

        static bool KillDelivery(int steps)
        {
            using ConflictTests test = new();
            OpenFile log = test._holder.Open(test.Handle(test._holder, "warm6"), OpenMode.Write | OpenMode.Append);
            test.CutOff();
            test.Drive.Wait(test._holder.Files.WriteAsync(log, 1, " once"u8, false, appends: true));
            test._holder.Flush(log);
            test._holders.Save(test._holder, test.Home, "tmp", "mine");
            test.Rename("tmp", "warm7");
            bool wasSending = false;
            test.ComeBack(unmounts: true, () => wasSending = test._holder.KillNextMount(steps));
            Assert.Equal((steps, "mine", "x once"), (steps, test.There("warm7"), test.There("warm6")));
            return wasSending;
        }
    }

    [Fact]
    public void A_holder_that_is_silent_for_seconds_keeps_its_delegation()
    {
        CutOff();
        _holders.Save(_holder, Home, "closed", "mine");
        ValueTask<Outcome<BfsDrive.Protocol.FileAttributes>> lookup =
            Other.Files.LookupAsync(s_root, Home, "closed"u8);
        Drive.Idle(DelegationWire.SilenceSeconds - 1);
        Drive[0].Reconnect();
        Assert.Equal((Errno.Ok, 0), (Drive.Wait(lookup).Error, _holder.Log.Count("")));
    }

    [Theory]
    [InlineData(DelegationWire.RecallSeconds - 5, Errno.Ok)]
    [InlineData(DelegationWire.RecallSeconds + 5, Errno.ENOENT)]
    internal void A_recall_waits_for_a_holder_on_a_congested_link_up_to_a_total(int seconds, Errno expected)
    {
        Drive[0].IsCongested = true;
        _holders.Save(_holder, Home, "closed", "mine");
        ValueTask<Outcome<BfsDrive.Protocol.FileAttributes>> lookup =
            Other.Files.LookupAsync(s_root, Home, "closed"u8);
        Drive.Idle(seconds);
        Drive[0].Reconnect();
        Assert.Equal(expected, Drive.Wait(lookup).Error);
        Drive.Idle(0.5);
        Assert.Equal("mine", There("closed"));
    }

    private void CutOff()
    {
        Drive.Idle(0.02);
        Drive[0].IsCutOff = true;
    }

    /// <param name="unmounts">The holder's next mount delivers its changes.</param>
    private void ComeBack(bool unmounts, Action meanwhile)
    {
        if (unmounts)
        {
            Assert.NotEqual(0, _holder.EndOffline());
        }
        meanwhile();
        Drive[0].Reconnect();
        _holder = unmounts ? _holder.MountAgain() : _holder;
        Drive.Idle(0.5);
    }

    private FileHandle Handle(TimedMount mount, string name) => mount.Find(name, Home).Value.Handle;

    private void Rewrite(TimedMount mount, string name, string text)
    {
        mount.Files.Release(mount.Open(Handle(mount, name), OpenMode.Write | OpenMode.Truncate));
        _holders.Save(mount, Home, name, text);
    }

    private void Rename(string from, string to) => Assert.Equal(Errno.Ok,
        Drive.Wait(_holder.Files.RenameAsync(s_root, Home, Bytes(from), Home, Bytes(to), RenameFlags.None)));

    private string? There(string name) => Load(_holders.Mounts[2], Home, name);

    private string? OnlyCopy() => At(Assert.Single(_holder.Conflicts).CopyPath);

    private string? At(string path)
    {
        string[] names = path.Split('/', StringSplitOptions.RemoveEmptyEntries);
        FileHandle directory = names[..^1].Aggregate(FileHandle.Root, (at, name) => Other.Find(name, at).Value.Handle);
        return Load(Other, directory, names[^1]);
    }
}

using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using BfsTests.Snfsd;

namespace BfsTests.Commands;

/// <summary>The requests of "bfs snapshot", answered by a file service in memory.</summary>
public sealed class SnapshotRequestTests : IDisposable
{
    private static readonly FileHandle s_root = FileHandle.Root;

    private readonly TestVolume _volume = new();
    private readonly List<FileOp> _sent = [];

    private DriveSnapshots Snapshots => new(Invoke);

    public void Dispose() => _volume.Dispose();

    [Fact]
    public void A_diff_names_each_kind_of_change()
    {
        FileHandle directory = _volume.NewDirectory(s_root, "dir"), gone = _volume.NewDirectory(s_root, "gone");
        FileHandle edited = File(directory, "edited", 200_000), grown = File(s_root, "grown", 1);
        FileHandle chmodded = File(s_root, "chmodded", 10), labelled = File(s_root, "labelled", 0);
        FileHandle linked = File(s_root, "linked", 10);
        File(gone, "child", 1);
        File(s_root, "retyped", 1);
        _volume.SetExtended(labelled, "user.a", [1]);
        _volume.Symlink(s_root, "link", "a");
        SnapshotInfo before = Snapshots.Create("before").Snapshot;

        long mtime = _volume.GetAttr(edited).Attributes().MtimeNanos;
        _volume.Write(edited, 199_999, [7]);
        _volume.SetAttr(edited, SetAttrMask.Mtime, mtime: mtime);
        _volume.Write(grown, 1, [1]);
        _volume.SetAttr(chmodded, SetAttrMask.Mode, mode: 0x180);
        _volume.SetExtended(labelled, "user.a", [2]);
        _volume.Link(linked, directory, "\e[2J\nforged");
        _volume.Unlink(gone, "child");
        _volume.Rmdir(s_root, "gone");
        _volume.Unlink(s_root, "retyped");
        _volume.NewDirectory(s_root, "retyped");
        _volume.Unlink(s_root, "link");
        _volume.Symlink(s_root, "link", "b");

        string[] expected =
        [
            "attributes file /chmodded", @"added file /dir/\033[2J\012forged", "content file /dir/edited",
            "removed directory /gone", "removed file /gone/child", "content file /grown", "attributes file /labelled",
            "content symlink /link", "removed file /retyped", "added directory /retyped",
        ];
        Assert.Equal(expected.Order(), Lines(Diff(before.Root, s_root)).Order());
        Assert.Equal(Lines(Diff(before.Root, s_root)), Lines(Diff(before.Root, Snapshots.Create("b").Snapshot.Root)));
    }

    [Fact]
    public void A_diff_reads_neither_untouched_files_nor_holes()
    {
        // More than one page of a listing.
        for (int i = 0; i < 700; i++)
        {
            File(s_root, $"{i}", 1);
        }
        FileHandle sparse = File(s_root, "sparse", 1);
        _volume.Write(sparse, 1UL << 33, [1]);
        SnapshotInfo before = Snapshots.Create("before").Snapshot;
        Assert.Empty(Diff(before.Root, s_root).Differences);
        Assert.DoesNotContain(FileOp.Read, _sent);

        _volume.Write(sparse, 1UL << 33, [2]);

        Assert.Equal(["content file /sparse"], Lines(Diff(before.Root, s_root)));
        Assert.InRange(_sent.Count(op => op == FileOp.Read), 2, 100);
    }

    [Fact]
    public void Another_user_takes_no_snapshot_and_compares_only_what_it_may_read()
    {
        FileHandle secret = _volume.NewDirectory(s_root, "secret", mode: 0x1c0);
        SnapshotInfo before = Snapshots.Create("before").Snapshot;
        File(secret, "name", 1);
        _volume.Uid = _volume.Gid = 1000;

        TreeDiff diff = Diff(before.Root, s_root);

        Assert.Empty(diff.Differences);
        Assert.Equal(["/secret"], diff.Denied);
        Refused("only root and the owner", () => Snapshots.Create("mine"));
        Refused("only root and the owner", () => Snapshots.BeginRestore(before, ""));
    }

    [Fact]
    public void A_list_of_several_pages_misses_none_when_one_is_deleted_meanwhile()
    {
        uint[] ids = [.. Enumerable.Range(0, SnapshotWire.MaxListed + 3).Select(i =>
            new WireReader(_volume.CreateSnapshot($"s{i}").Body).U32())];
        var snapshots = new DriveSnapshots(call =>
        {
            if (_sent.Count == 1)
            {
                _volume.Command(new DriveCommand([ids[0]]));
                _volume.FinishBackgroundWork();
            }
            return Invoke(call);
        });

        Assert.Equal(ids[1..], snapshots.Ask().Snapshots.Select(s => s.Id));
    }

    [Fact]
    public void A_snapshot_and_a_restore_end_with_a_sync()
    {
        File(s_root, "file", 1);
        SnapshotInfo taken = Snapshots.Create("a").Snapshot;
        Assert.Equal([FileOp.Fsync, FileOp.GetSnapshots], _sent[^2..]);
        _volume.Unlink(s_root, "file");

        SnapshotList list = Snapshots.AwaitRestore(Snapshots.BeginRestore(taken, "file"), CancellationToken.None);

        Assert.Equal([FileOp.Fsync, FileOp.GetSnapshots, FileOp.GetSnapshots], _sent[^3..]);
        Assert.Equal("done", RestoreRow.Of(list).State);
        Assert.Empty(Diff(taken.Root, s_root).Differences);
        Refused("choose another name (EEXIST)", () => Snapshots.Create("a"));
        Refused("/other is not in the snapshot \"a\"", () => Snapshots.BeginRestore(taken, "other"));
    }

    [Fact]
    public void A_snapshot_is_awaited_until_a_silent_holder_is_left_out()
    {
        _volume.Client = 1;
        _volume.ReclaimOrphans();
        Assert.Equal(Errno.Ok, _volume.Delegate().Status);
        _volume.Client = 0;

        SnapshotInfo taken = new DriveSnapshots(call =>
        {
            _volume.NextTime += 1_000_000_000;
            return Invoke(call);
        }).Create("a").Snapshot;

        Assert.Equal(SnapshotFlags.MissesMount, taken.Flags);
    }

    [Fact]
    public void A_running_restore_excludes_another_and_can_be_cancelled()
    {
        FileHandle file = File(s_root, "file", 4 << 20);
        SnapshotInfo taken = Snapshots.Create("a").Snapshot;
        _volume.SetAttr(file, SetAttrMask.Size, size: 0);
        var idle = new DriveSnapshots(Execute);
        uint undo = idle.BeginRestore(taken, "");

        Refused("restore --cancel", () => idle.BeginRestore(taken, ""));
        Assert.Equal("cancelled", RestoreRow.Of(Snapshots.AwaitRestore(undo, new(canceled: true))).State);
    }

    [Fact]
    public void A_restore_below_a_replaced_directory_says_what_to_restore()
    {
        FileHandle directory = _volume.NewDirectory(s_root, "dir");
        File(directory, "file", 1);
        SnapshotInfo taken = Snapshots.Create("a").Snapshot;
        _volume.Rename(s_root, "dir", s_root, "moved");
        _volume.Symlink(s_root, "dir", "moved");

        SnapshotList list = Snapshots.AwaitRestore(Snapshots.BeginRestore(taken, "dir/file"), CancellationToken.None);

        Refused("Restore that name", () => throw SnapshotErrors.OfRestore(list, [.. "dir/file"u8]));
    }

    [Fact]
    public void A_restore_that_does_not_fit_says_so_and_advises_keeping_its_source()
    {
        File(s_root, "file", 8 << 20);
        SnapshotInfo taken = Snapshots.Create("a").Snapshot;
        _volume.Unlink(s_root, "file");

        SnapshotList list = Snapshots.AwaitRestore(Snapshots.BeginRestore(taken, ""), CancellationToken.None);

        string message = SnapshotErrors.OfRestore(list, []).Message;
        Assert.Matches("^nothing was changed: the restore needs up to .* Keep the snapshot \"a\"", message);
        Assert.DoesNotContain("delete", message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_paused_restore_says_that_it_continues_and_can_be_cancelled()
    {
        File(s_root, "file", 8 << 20);
        SnapshotInfo taken = Snapshots.Create("a").Snapshot;
        _volume.Unlink(s_root, "file");
        uint undo = Snapshots.BeginRestore(taken, "", RestoreOptions.Force);

        SnapshotList list = Snapshots.AwaitRestore(undo, CancellationToken.None);

        Assert.Equal("paused", RestoreRow.Of(list).State);
        Assert.Matches("continues by itself .* Keep the snapshot \"a\"", SnapshotErrors.OfRestore(list, []).Message);
        list = Snapshots.AwaitRestore(undo, new CancellationToken(canceled: true));
        Assert.Equal("cancelled", RestoreRow.Of(list).State);
    }

    [Fact]
    public void A_path_that_is_not_utf_8_is_restored_and_its_undo_is_quoted()
    {
        byte[] name = [.. "caf"u8, 0xe9];
        Assert.Equal(Errno.Ok, _volume.Call(FileOp.Mkdir, (ref WireWriter w) =>
        {
            w.Handle(s_root);
            w.Name(name);
            w.U32(0x1ed);
        }).Status);
        SnapshotInfo taken = Snapshots.Create("a").Snapshot;
        _volume.Call(FileOp.Rmdir, (ref WireWriter w) =>
        {
            w.Handle(s_root);
            w.Name(name);
            w.U16(0);
        });
        string typed = RawPath.LastWords([.. "bfs\0restore\0"u8, .. name, 0], count: 1)[0];

        SnapshotList list = Snapshots.AwaitRestore(Snapshots.BeginRestore(taken, typed), CancellationToken.None);

        Assert.Equal(1, list.Report!.Plan.Created);
        Assert.Empty(Diff(taken.Root, s_root).Differences);
        Assert.EndsWith(@" $'/caf\351'", RestoreText.Undo(list, name), StringComparison.Ordinal);
        // Where that is also a local path onto a mount, the hint must not be read as one.
        Assert.Matches(@" \$'/\.snapshots/[^/]+/caf\\351'$", RestoreText.Undo(list, name, _ => true));
    }

    private static void Refused(string message, Action request) =>
        Assert.Contains(message, Assert.Throws<CommandException>(request).Message, StringComparison.Ordinal);

    private static string[] Lines(TreeDiff diff) => [.. diff.Differences.Select(d => $"{d.Change} {d.Type} {d.Path}")];

    private FileHandle File(FileHandle directory, string name, int bytes)
    {
        FileHandle file = _volume.NewFile(directory, name);
        for (int at = 0; at < bytes; at += FileLimits.MaxTransferBytes)
        {
            _volume.Write(file, (ulong)at,
                [.. Enumerable.Repeat((byte)1, Math.Min(bytes - at, FileLimits.MaxTransferBytes))]);
        }
        return file;
    }

    private TreeDiff Diff(FileHandle from, FileHandle to)
    {
        var diff = new TreeDiff(calls => [.. calls.Select(Execute)]);
        diff.Run(from, to);
        return diff;
    }

    /// <summary>With one step of background work.</summary>
    private RawReply Invoke(DriveCall call)
    {
        RawReply reply = Execute(call);
        _volume.DoBackgroundWork();
        return reply;
    }

    private RawReply Execute(DriveCall call)
    {
        _sent.Add(call.Op);
        Reply reply = _volume.Execute(call.Encode(new Credentials(_volume.Uid, _volume.Gid, [])));
        return new RawReply(reply.Status, reply.Body);
    }
}

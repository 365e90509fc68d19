using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using Attributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>The relay's half of the file protocol: pieces, write-behind, errors, files held open (§6.2).</summary>
public class FileOperationsTests
{
    private const int Piece = FileLimits.MaxTransferBytes;

    [Fact]
    public void Large_reads_are_split_and_in_flight_together()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        byte[] data = Pattern((1 << 20) + 5000);
        fixture.Drive.ChangeElsewhere(file.Handle, data);
        byte[] read = new byte[1 << 20];
        Outcome<int> outcome = fixture.Wait(fixture.Files.ReadAsync(file, 4096, read, null));
        Assert.Equal((Errno.Ok, read.Length), (outcome.Error, outcome.Value));
        Assert.Equal(data.AsSpan(4096, read.Length).ToArray(), read);
        Assert.Equal(18, fixture.Invoker.MaxBusy);
    }

    [Fact]
    public void Reads_end_where_the_file_ends()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        byte[] data = Pattern((2 * Piece) + 100);
        fixture.Drive.ChangeElsewhere(file.Handle, data);
        byte[] read = new byte[10 * Piece];
        Assert.Equal(data.Length, fixture.Wait(fixture.Files.ReadAsync(file, 0, read, null)).Value);
        Assert.Equal(0, fixture.Wait(fixture.Files.ReadAsync(file, (ulong)data.Length, read, null)).Value);
    }

    [Fact]
    public void Writes_are_acknowledged_before_they_are_executed_and_flushed_by_close()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        fixture.Invoker.Held = true;
        ValueTask<Errno> written = fixture.Files.WriteAsync(file, 0, Pattern(100), true);
        Assert.True(written.IsCompleted);
        Task<Errno> flushed = fixture.Files.FlushAsync(file).AsTask();
        Assert.False(flushed.IsCompleted);
        fixture.Invoker.ExecuteAll();
        Assert.Equal(Errno.Ok, fixture.Wait(flushed));
        Assert.Equal(Pattern(100), fixture.Drive.DataOf(file.Handle));
        Assert.Equal(0, fixture.Stack.DirtyBytes);
    }

    [Theory]
    [InlineData(4096, new[] { 15 * 4096, 15 * 4096, 10 * 4096 })]
    [InlineData(1024, new[] { 1024, (15 * 4096) - 1024, 15 * 4096, 10 * 4096 })]
    public void Small_writes_coalesce(int bytes, int[] sent)
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        byte[] data = Pattern(40 * 4096);
        for (int at = 0; at < data.Length; at += bytes)
        {
            Assert.True(fixture.Files.WriteAsync(file, (ulong)at, data.AsSpan(at, bytes), true).IsCompleted);
        }
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(file)));
        Assert.Equal(data, fixture.Drive.DataOf(file.Handle));
        // A write that ends within a page goes at once if nothing is in flight; the others fill frames of 15 pages.
        Assert.Equal(sent, fixture.Client.Writes.Select(w => w.Length));
    }

    [Fact]
    public void Delayed_writes_are_sent_soon()
    {
        using LoopMount fixture = new();
        OpenFile[] files = [fixture.Create("a"), fixture.Create("b")];
        foreach (OpenFile file in files)
        {
            _ = fixture.Files.WriteAsync(file, 0, Filled(8192, 1), true);
        }
        Assert.Empty(fixture.Client.Writes);
        fixture.RunUntil(() => fixture.Stack.DirtyBytes == 0);
        Assert.Equal([8192, 8192], fixture.Client.Writes.Select(w => w.Length));
    }

    [Fact]
    public void Overlapping_writes_are_never_in_flight_together()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        fixture.Invoker.Held = true;
        _ = fixture.Files.WriteAsync(file, 0, Filled(8190, 1), true);
        _ = fixture.Files.WriteAsync(file, 4096, Filled(8192, 2), true);
        Task<Errno> flushed = fixture.Files.FlushAsync(file).AsTask();
        Assert.Single(fixture.Invoker.Pending);
        fixture.Invoker.Execute(0);
        Assert.Single(fixture.Invoker.Pending);
        fixture.Invoker.Execute(0);
        fixture.Wait(flushed);
        Assert.Equal([.. Filled(4096, 1), .. Filled(8192, 2)], fixture.Drive.DataOf(file.Handle));
    }

    [Fact]
    public void Random_overlapping_writes_end_as_if_executed_in_order()
    {
        Random random = new(7);
        for (int round = 0; round < 20; round++)
        {
            using LoopMount fixture = new(slots: 4);
            OpenFile file = fixture.Create("a");
            fixture.Invoker.Held = true;
            byte[] expected = [];
            for (int i = 0; i < 60; i++)
            {
                int offset = random.Next(3 * Piece);
                byte[] data = Filled(random.Next(1, Piece + 5000), (byte)i);
                if (expected.Length < offset + data.Length)
                {
                    Array.Resize(ref expected, offset + data.Length);
                }
                data.CopyTo(expected, offset);
                _ = fixture.Files.WriteAsync(file, (ulong)offset, data, true);
                if (random.Next(3) == 0 && fixture.Invoker.Pending.Count > 0)
                {
                    fixture.Invoker.Execute(random.Next(fixture.Invoker.Pending.Count));
                }
            }
            Task<Errno> flushed = fixture.Files.FlushAsync(file).AsTask();
            while (fixture.Invoker.Pending.Count > 0)
            {
                fixture.Invoker.Execute(random.Next(fixture.Invoker.Pending.Count));
            }
            Assert.Equal(Errno.Ok, fixture.Wait(flushed));
            Assert.Equal(expected, fixture.Drive.DataOf(file.Handle));
        }
    }

    [Fact]
    public void Errors_of_write_behind_are_reported_once_to_each_open_file()
    {
        using LoopMount fixture = new();
        OpenFile first = fixture.Create("a");
        OpenFile second = fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, first.Handle, OpenMode.ReadWrite)).Value;
        fixture.Client.FailNext(FileOp.Write, Errno.ENOSPC);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.WriteAsync(first, 0, Pattern(10), true)));
        Assert.Equal(Errno.ENOSPC, fixture.Wait(fixture.Files.FlushAsync(first)));
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(first)));
        Assert.Equal(Errno.ENOSPC, fixture.Wait(fixture.Files.FsyncAsync(second)));
        OpenFile third = fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, first.Handle, OpenMode.ReadWrite)).Value;
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(third)));
    }

    [Fact]
    public void A_write_after_an_error_waits_for_its_result()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        fixture.Client.FailNext(FileOp.Write, Errno.ENOSPC);
        fixture.Client.FailNext(FileOp.Write, Errno.ENOSPC);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.WriteAsync(file, 0, Pattern(10), true)));
        fixture.RunUntil(() => fixture.Stack.DirtyBytes == 0);
        Assert.Equal(Errno.ENOSPC, fixture.Wait(fixture.Files.WriteAsync(file, 0, Pattern(10), true)));
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.WriteAsync(file, 20, Pattern(10), true)));
        Assert.Equal(Errno.ENOSPC, fixture.Wait(fixture.Files.FlushAsync(file)));
    }

    /// <summary>While one write is in flight, others coalesce as far as one operation holds them.</summary>
    [Theory]
    [InlineData(1, 100, new[] { 1 })]
    [InlineData(FileLimits.MaxParts, 100, new[] { FileLimits.MaxParts })]
    [InlineData(FileLimits.MaxParts + 1, 100, new[] { FileLimits.MaxParts, 1 })]
    [InlineData(20, 4096, new[] { 15, 5 })]
    [InlineData(3, 40_000, new[] { 1, 1, 1 })]
    public void Writes_to_many_places_go_together(int places, int bytes, int[] partsOfOperations)
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        byte[] expected = new byte[((places - 1) * 2 * Piece) + bytes];
        fixture.Client.Log.Clear();
        _ = fixture.Files.WriteAsync(file, 0, [1], true);
        for (int i = 0; i < places; i++)
        {
            byte[] data = Filled(bytes, (byte)(i + 2));
            data.CopyTo(expected, i * 2 * Piece);
            _ = fixture.Files.WriteAsync(file, (ulong)(i * 2 * Piece), data, true);
        }
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(file)));
        Assert.Equal(expected, fixture.Drive.DataOf(file.Handle));
        Assert.Equal([FileOp.Write, .. partsOfOperations.Select(parts => parts == 1
            ? FileOp.Write : FileOp.WriteParts)], fixture.Client.Log);
        Assert.Equal(1 + places, fixture.Client.Writes.Count);
    }

    /// <summary>Each writes with the rights that it opened the file with.</summary>
    [Fact]
    public void Writes_of_two_openers_go_apart()
    {
        using LoopMount fixture = new();
        OpenFile[] openers = [fixture.Create("a"),
            fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, fixture.Create("a").Handle,
            OpenMode.ReadWrite)).Value];
        fixture.Client.Log.Clear();
        fixture.Invoker.Held = true;
        _ = fixture.Files.WriteAsync(openers[0], 0, [1], true);
        for (int i = 1; i < 5; i++)
        {
            _ = fixture.Files.WriteAsync(openers[i / 3], (ulong)i * Piece, [2], true);
        }
        Task<Errno> flushed = fixture.Files.FlushAsync(openers[0]).AsTask();
        fixture.Invoker.ExecuteAll();
        Assert.Equal(Errno.Ok, fixture.Wait(flushed));
        Assert.Equal([FileOp.Write, FileOp.WriteParts, FileOp.WriteParts], fixture.Client.Log);
    }

    [Fact]
    public void Writes_that_waited_for_an_operation_are_sent_soon_after_it()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        _ = fixture.Files.WriteAsync(file, 0, [1], true);
        _ = fixture.Files.WriteAsync(file, Piece, Filled(4096, 2), true);
        _ = fixture.Files.WriteAsync(file, 3 * Piece, Filled(4096, 3), true);
        fixture.RunUntil(() => fixture.Stack.DirtyBytes == 0);
        Assert.Equal([1, 4096, 4096], fixture.Client.Writes.Select(w => w.Length));
    }

    [Fact]
    public void Outstanding_data_is_bounded()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        fixture.Invoker.Held = true;
        byte[] megabyte = Pattern(1 << 20);
        List<Task<Errno>> writes = [];
        for (int i = 0; i < 18; i++)
        {
            writes.Add(fixture.Files.WriteAsync(file, (ulong)i << 20, megabyte, true).AsTask());
        }
        Assert.Equal(16, writes.Count(w => w.IsCompleted));
        fixture.Invoker.ExecuteAll();
        Assert.All(writes, w => Assert.True(w.IsCompleted));
    }

    [Fact]
    public void An_fsync_makes_earlier_writes_to_other_files_durable()
    {
        using LoopMount fixture = new();
        (OpenFile synced, OpenFile other) = (fixture.Create("synced"), fixture.Create("other"));
        fixture.Wait(fixture.Files.WriteAsync(other, 0, new byte[4096], true));
        Assert.Empty(fixture.Client.Writes);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FsyncAsync(synced)));
        int operations = fixture.Invoker.Submitted.Count;
        Assert.Equal((1, operations), (fixture.Client.Writes.Count, fixture.Invoker.Durable));
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.SyncFsAsync()));
        Assert.Equal(operations, fixture.Invoker.Submitted.Count);

        // For a while the next one has little to wait for.
        fixture.Invoker.Held = true;
        int TakenMegabytes() => Enumerable.Range(0, 4)
            .Count(i => fixture.Files.WriteAsync(other, (ulong)i << 20, Pattern(1 << 20), true).AsTask().IsCompleted);
        Assert.Equal(1, TakenMegabytes());
        fixture.Invoker.ExecuteAll();
        fixture.Timers.ToList().ForEach(timer => timer.Action());
        Assert.Equal(4, TakenMegabytes());
    }

    [Fact]
    public void Attributes_and_data_include_writes_in_flight()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        _ = fixture.Files.WriteAsync(file, 0, Pattern(5000), true);
        Assert.Equal(5000ul,
            fixture.Wait(fixture.Files.LookupAsync(LoopMount.Root, FileHandle.Root, "a"u8)).Value.SizeBytes);
        _ = fixture.Files.WriteAsync(file, 5000, Pattern(1000), true);
        Assert.Equal(6000ul, fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, file.Handle)).Value.SizeBytes);
        _ = fixture.Files.WriteAsync(file, 6000, Pattern(1000), true);
        Assert.Equal(7000, fixture.Wait(fixture.Files.ReadAsync(file, 0, new byte[8000], null)).Value);
        _ = fixture.Files.WriteAsync(file, 7000, Pattern(1000), true);
        AttributeChange cut = new(SetAttrMask.Size, 0, 0, 0, 10, 0, 0);
        Assert.Equal(10ul, fixture.Wait(fixture.Files.SetAttrAsync(LoopMount.Root, file.Handle, cut)).Value.SizeBytes);
        Assert.Equal(Pattern(10), fixture.Drive.DataOf(file.Handle));
    }

    [Fact]
    public void Listings_omit_the_attributes_of_dirty_files()
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        fixture.Create("b");
        OpenFile root = fixture.Files.OpenDirectory(LoopMount.Root, FileHandle.Root);
        _ = fixture.Files.WriteAsync(file, 0, Pattern(10), true);
        fixture.Invoker.Held = true;
        _ = fixture.Files.WriteAsync(file, 100, Pattern(10), true);
        fixture.Invoker.Held = false;
        _ = fixture.Wait(fixture.Files.ReadDirectoryAsync(root, 0, 4096, null));
        Dictionary<string, bool> settled = [];
        while (fixture.Files.TryPeekEntry(root, out DirectoryEntry entry))
        {
            settled[System.Text.Encoding.UTF8.GetString(entry.Name)] = entry.HasValidAttributes;
            root.NextEntry();
        }
        Assert.Equal([".", "..", "a", "b"], settled.Keys.Order(StringComparer.Ordinal));
        Assert.True(settled["b"]);
    }

    /// <summary>The kernel would take the size of before, as it asked after the write was acknowledged.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_reply_that_predates_a_write_does_not_restore_the_old_size(bool byListing)
    {
        using LoopMount fixture = new();
        OpenFile file = fixture.Create("a");
        OpenFile root = fixture.Files.OpenDirectory(LoopMount.Root, FileHandle.Root);
        fixture.Invoker.Held = true;
        _ = fixture.Files.WriteAsync(file, 0, Pattern(10), true);
        Task<Errno>? listing = byListing ? fixture.Files.ReadDirectoryAsync(root, 0, 4096, null).AsTask() : null;
        Task<Outcome<Attributes>>? lookup = byListing
            ? null : fixture.Files.LookupAsync(LoopMount.Root, FileHandle.Root, "a"u8).AsTask();
        // The read request overtakes the write, and its reply is late.
        Action late = fixture.Invoker.Run(fixture.Invoker.Pending.Count - 1);
        _ = fixture.Files.FlushAsync(file);
        fixture.Invoker.Held = false;
        fixture.Invoker.ExecuteAll();
        fixture.Files.Release(file);
        Assert.Equal(0, fixture.Stack.DirtyBytes);
        late();
        if (lookup is not null)
        {
            Assert.Equal(10ul, fixture.Wait(lookup).Value.SizeBytes);
            return;
        }
        Assert.Equal(Errno.Ok, fixture.Wait(listing!));
        while (fixture.Files.TryPeekEntry(root, out DirectoryEntry entry))
        {
            Assert.True(!entry.Name.SequenceEqual("a"u8) || !entry.HasValidAttributes);
            root.NextEntry();
        }
    }

    [Fact]
    public void Listings_go_on_from_any_cookie()
    {
        using LoopMount fixture = new();
        for (int i = 0; i < 1500; i++)
        {
            fixture.Create($"file-{i:D4}");
        }
        OpenFile root = fixture.Files.OpenDirectory(LoopMount.Root, FileHandle.Root);
        int before = fixture.Client.Log.Count(o => o == FileOp.Readdir);
        List<(ulong NextCookie, string Name)> listed = [(0, "")];
        while (true)
        {
            ulong cookie = listed[^1].NextCookie;
            Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.ReadDirectoryAsync(root, cookie, 4096, null)));
            int taken = 0;
            for (; taken < 20 && fixture.Files.TryPeekEntry(root, out DirectoryEntry entry); taken++)
            {
                listed.Add((entry.NextCookie, System.Text.Encoding.UTF8.GetString(entry.Name)));
                root.NextEntry();
            }
            if (taken == 0)
            {
                break;
            }
        }
        Assert.Equal((1502, 1502), (listed.Count - 1, listed.Skip(1).DistinctBy(entry => entry.Name).Count()));
        // 60 KiB hold some 530 entries, and the last one says that it is the last.
        Assert.Equal(3, fixture.Client.Log.Count(o => o == FileOp.Readdir) - before);
        fixture.Wait(fixture.Files.ReadDirectoryAsync(root, listed[700].NextCookie, 4096, null));
        Assert.True(fixture.Files.TryPeekEntry(root, out DirectoryEntry middle));
        Assert.Equal(listed[701].Name, System.Text.Encoding.UTF8.GetString(middle.Name));
    }

    [Fact]
    public void A_continued_listing_shows_local_changes()
    {
        using LoopMount fixture = new();
        for (int i = 0; i < 10; i++)
        {
            fixture.Files.Release(fixture.Create($"f{i}"));
        }
        OpenFile root = fixture.Files.OpenDirectory(LoopMount.Root, FileHandle.Root);
        fixture.Wait(fixture.Files.ReadDirectoryAsync(root, 0, 4096, null));
        DirectoryPage.Entry[] entries = [.. root.Page!.Entries];
        for (int i = 0; i < 4; i++)
        {
            root.NextEntry();
        }
        FileHandle last = entries[^1].Attributes.Handle;
        AttributeChange change = new(SetAttrMask.Mode, 0x1C0, 0, 0, 0, 0, 0);
        fixture.Wait(fixture.Files.SetAttrAsync(LoopMount.Root, last, change));
        fixture.Wait(fixture.Files.ReadDirectoryAsync(root, entries[3].Next, 4096, null));
        uint mode = 0;
        int count = 0;
        for (; fixture.Files.TryPeekEntry(root, out DirectoryEntry entry); count++)
        {
            mode = entry.Attributes.Mode;
            root.NextEntry();
        }
        Assert.Equal((8, 0x81C0u), (count, mode));
    }

    [Fact]
    public void Attributes_of_an_open_directory_follow_its_names()
    {
        using LoopMount fixture = new();
        fixture.Files.OpenDirectory(LoopMount.Root, FileHandle.Root);
        long before = fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, FileHandle.Root)).Value.CtimeNanos;
        fixture.Create("a");
        long after = fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, FileHandle.Root)).Value.CtimeNanos;
        Assert.True(after > before);
    }

    [Fact]
    public void Unlinked_files_live_until_the_last_close()
    {
        using LoopMount fixture = new();
        OpenFile first = fixture.Create("a");
        OpenFile second = fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, first.Handle, OpenMode.Read)).Value;
        _ = fixture.Files.WriteAsync(first, 0, Pattern(10), true);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, "a"u8)));
        fixture.Files.Release(first);
        Assert.Equal(10, fixture.Wait(fixture.Files.ReadAsync(second, 0, new byte[100], null)).Value);
        Assert.Empty(fixture.Client.Released);
        fixture.Files.Release(second);
        Settle(fixture);
        Assert.Equal([first.Handle], fixture.Client.Released);
        Assert.Equal(0, fixture.Stack.OpenInodes);
    }

    [Fact]
    public void A_removal_among_too_many_open_files_makes_an_orphan_and_releases_it()
    {
        using LoopMount fixture = new();
        for (int i = 0; i < FileLimits.MaxHeldHandles + 1; i++)
        {
            fixture.Create($"open-{i}");
        }
        OpenFile closed = fixture.Create("closed");
        fixture.Files.Release(closed);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, "closed"u8)));
        Settle(fixture);
        Assert.Equal([closed.Handle], fixture.Client.Released);
    }

    [Fact]
    public void An_open_that_an_unlink_overtakes_keeps_the_file()
    {
        using LoopMount fixture = new();
        OpenFile created = fixture.Create("a");
        FileHandle handle = created.Handle;
        fixture.Files.Release(created);
        fixture.Invoker.Held = true;
        Task<Outcome<OpenFile>> opened = fixture.Files.OpenAsync(LoopMount.Root, handle, OpenMode.Read).AsTask();
        Task<Errno> unlinked = fixture.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, "a"u8).AsTask();
        fixture.Invoker.Execute(1);
        fixture.Invoker.ExecuteAll();
        Assert.Equal((Errno.Ok, Errno.Ok), (fixture.Wait(unlinked), fixture.Wait(opened).Error));
    }

    [Fact]
    public void Open_asks_the_replicas_and_stat_after_it_does_not()
    {
        using LoopMount fixture = new();
        OpenFile created = fixture.Create("a");
        fixture.Drive.ChangeElsewhere(created.Handle, Pattern(77));
        OpenFile opened = fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, created.Handle, OpenMode.Read)).Value;
        Assert.Equal(77ul, opened.Attributes.SizeBytes);
        int asked = fixture.Client.Log.Count;
        Assert.Equal(77ul, fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, created.Handle)).Value.SizeBytes);
        Assert.Equal(asked, fixture.Client.Log.Count);
        // A name operation of ours may have changed the inode: ask again.
        fixture.Wait(fixture.Files.RenameAsync(LoopMount.Root, FileHandle.Root, "a"u8, FileHandle.Root, "b"u8,
            RenameFlags.None));
        fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, created.Handle));
        Assert.Equal(FileOp.GetAttr, fixture.Client.Log[^1]);
    }

    [Fact]
    public void Strict_writes_wait_and_append_at_the_real_end()
    {
        using LoopMount fixture = new(strict: true, attributeMicros: 0);
        OpenFile file = fixture.Create("a", OpenMode.Write | OpenMode.Append);
        fixture.Drive.ChangeElsewhere(file.Handle, Pattern(100));
        ValueTask<Errno> written = fixture.Files.WriteAsync(file, 0, Filled(10, 9), true, appends: true);
        Assert.False(written.IsCompleted);
        Assert.Equal(Errno.Ok, fixture.Wait(written));
        Assert.Equal([(100ul, 10, (byte)3)], fixture.Client.Writes);
        fixture.Client.FailNext(FileOp.Write, Errno.EDQUOT);
        Assert.Equal(Errno.EDQUOT, fixture.Wait(fixture.Files.WriteAsync(file, 0, Filled(10, 9), true)));
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(file)));
    }

    /// <summary>The kernel would refuse it with EIO, and never release it.</summary>
    [Fact]
    public void A_create_that_meets_a_directory_gives_ESTALE()
    {
        using LoopMount fixture = new();
        fixture.Wait(fixture.Files.MkdirAsync(LoopMount.Root, FileHandle.Root, "a"u8, 0x1ED));
        Assert.Equal(Errno.ESTALE,
            fixture.Wait(fixture.Files.CreateAsync(LoopMount.Root, FileHandle.Root, "a"u8, 0x1A4,
            OpenMode.Write)).Error);
    }

    [Fact]
    public void Queued_calls_are_interrupted_and_submitted_ones_are_not()
    {
        using LoopMount fixture = new(slots: 1);
        fixture.Invoker.Held = true;
        CallToken first = new();
        CallToken second = new();
        Task<Outcome<Attributes>> submitted = fixture.Files.GetAttrAsync(LoopMount.Root with { Call = first },
            FileHandle.Root).AsTask();
        Task<Outcome<Attributes>> queued = fixture.Files.GetAttrAsync(LoopMount.Root with { Call = second },
            FileHandle.Root).AsTask();
        fixture.Files.Interrupt(first);
        fixture.Files.Interrupt(second);
        Assert.False(submitted.IsCompleted);
        Assert.Equal(Errno.EINTR, fixture.Wait(queued).Error);
        fixture.Invoker.ExecuteAll();
        Assert.Equal(Errno.Ok, fixture.Wait(submitted).Error);
        Assert.Equal(0, fixture.Invoker.Outstanding);
    }

    [Fact]
    public void Soft_calls_end_with_EIO_and_late_results_are_ignored()
    {
        using LoopMount fixture = new(slots: 1, timeoutMicros: 20_000);
        fixture.Invoker.Held = true;
        Assert.Equal(Errno.EIO, fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, FileHandle.Root)).Error);
        Task<Outcome<Attributes>> next = fixture.Files.GetAttrAsync(LoopMount.Root, FileHandle.Root).AsTask();
        fixture.Invoker.Execute(0);
        Assert.False(next.IsCompleted);
        fixture.Invoker.Execute(0);
        Assert.Equal(Errno.Ok, fixture.Wait(next).Error);
    }

    [Fact]
    public void Groups_and_signals_come_from_the_status_file()
    {
        Assert.Equal([4u, 24u, 1000u],
            ProcessStatus.ParseGroups("Name:\tx\nUid:\t1\nGroups:\t4 24 1000 \nNStgid:\t1\n"));
        Assert.Empty(ProcessStatus.ParseGroups("Name:\tx\nGroups:\t \n"));
        Assert.Empty(ProcessStatus.ParseGroups("Name:\tx\n"));
        Assert.Equal([4u], ProcessStatus.ParseGroups("Name:\tx\nGroups:\tz 4 99999999999"));
        Assert.True(ProcessStatus.ParseKilled("Name:\tx\nSigPnd:\t0000000000000100\nShdPnd:\t0000000000000002\n"));
        Assert.True(ProcessStatus.ParseKilled("Name:\tx\nSigPnd:\t0000000000000000\nShdPnd:\t0000000000000100\n"));
        Assert.False(ProcessStatus.ParseKilled("Name:\tx\nSigPnd:\t0000000000000200\nShdPnd:\t0000000000000002\n"));
        Assert.False(ProcessStatus.ParseKilled("Name:\tx\nSigPnd:\tz"));
    }

    private static byte[] Pattern(int length)
    {
        byte[] data = new byte[length];
        for (int i = 0; i < length; i++)
        {
            data[i] = (byte)((i * 31) ^ (i >> 9));
        }
        return data;
    }

    private static byte[] Filled(int length, byte value)
    {
        byte[] data = new byte[length];
        Array.Fill(data, value);
        return data;
    }

    private static void Settle(LoopMount fixture) => fixture.RunUntil(() => fixture.Stack.BackgroundOperations == 0);

    /// <summary>Changes that came after the one that failed may have succeeded, with other results.</summary>
    [Fact]
    public void An_open_file_reports_a_lost_mutation_once()
    {
        using var fixture = new LoopMount();
        OpenFile file = fixture.Create("f"), other = fixture.Create("g");
        fixture.Stack.Losses.NoteMisprediction(file.Handle);
        fixture.Stack.Losses.NoteMisprediction(null);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(other)));
        Assert.Equal(Errno.EIO, fixture.Wait(fixture.Files.FlushAsync(file)));
        fixture.Stack.Losses.NoteMisprediction(null);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Files.FlushAsync(file)));
    }

    [Fact]
    public void The_next_fsync_reports_a_mutation_that_was_lost_while_the_file_was_closed()
    {
        using var fixture = new LoopMount();
        OpenFile file = fixture.Create("f");
        fixture.Files.Release(file);
        fixture.Stack.Losses.NoteMisprediction(file.Handle);
        Errno Sync(OpenMode mode) => fixture.Wait(fixture.Files.FsyncAsync(
            fixture.Wait(fixture.Files.OpenAsync(LoopMount.Root, file.Handle, mode)).Value));
        Assert.Equal([Errno.EIO, Errno.Ok, Errno.Ok],
            new[] { OpenMode.Read, OpenMode.Write, OpenMode.Read }.Select(Sync));
    }

    /// <summary>
    /// A member of the group keeps setgid if the group may not execute the file, and the kernel must refetch it.
    /// </summary>
    [Theory]
    [InlineData(0xDB6, 0u, 0x5B6)]
    [InlineData(0xDB6, 1000u, 0x1B6)]
    [InlineData(0xDBE, 0u, 0x1BE)]
    [InlineData(0xDBE, 0u, 0x1BE, true)]
    public void The_kernel_is_told_when_a_change_has_taken_set_user_ID(uint before, uint group, uint after,
        bool allocates = false)
    {
        using var fixture = new LoopMount();
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Stack.StartAsync()));
        FileHandle made = fixture.Create("f").Handle;
        AttributeChange change = new(SetAttrMask.Mode, before, 0, 0, 0, 0, 0);
        Assert.False(fixture.Wait(fixture.Files.SetAttrAsync(LoopMount.Root, made, change)).Failed);
        OpenFile file = fixture.Wait(fixture.Files.OpenAsync(new Caller(1000, group), made, OpenMode.Write)).Value;
        List<FileHandle> outdated = [];
        EventPump.Drain(fixture.Files.Events.StaleAttributes, outdated.Add);
        Assert.Equal(Errno.Ok, fixture.Wait(allocates
            ? fixture.Files.AllocateAsync(file, 0, 1, AllocateChange.Extend, call: null)
            : fixture.Files.WriteAsync(file, 0, "text"u8, keepSetId: false)));
        Assert.Equal([file.Handle], outdated);
        Assert.Equal(after, fixture.Wait(fixture.Files.GetAttrAsync(LoopMount.Root, file.Handle)).Value.Mode & 0xFFF);
    }

    /// <summary>An operation frees a thousand.</summary>
    [Fact]
    public void A_mount_begins_when_all_files_are_freed_that_the_last_session_held()
    {
        using LoopMount fixture = new();
        fixture.Client.FailNext(FileOp.ReclaimOrphans, Errno.EAGAIN);
        fixture.Client.FailNext(FileOp.ReclaimOrphans, Errno.EAGAIN);
        Assert.Equal(Errno.Ok, fixture.Wait(fixture.Stack.StartAsync()));
        Assert.Equal([.. Enumerable.Repeat(FileOp.ReclaimOrphans, 3), FileOp.CountChanges], fixture.Client.Log);
    }
}

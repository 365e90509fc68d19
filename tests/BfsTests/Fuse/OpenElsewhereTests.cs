using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>
/// What a mount tells the replicas of files that it has open, and how it finds those that others have removed.
/// </summary>
public sealed class OpenElsewhereTests : IDisposable
{
    private readonly TestDrive _drive = new();
    private readonly LoopMount _fixture;
    private readonly LoopMount _other;

    public OpenElsewhereTests()
    {
        _other = new(drive: _drive);
        _fixture = new(drive: _drive, client: 1);
    }

    public void Dispose()
    {
        _fixture.Dispose();
        _other.Dispose();
        _drive.Dispose();
    }

    private int Said => _fixture.Invoker.Submitted.Count(o => o.Op == FileOp.KeepOpen);

    private OpenFile Open(FileHandle file) =>
        _fixture.Wait(_fixture.Files.OpenAsync(LoopMount.Root, file, OpenMode.Read)).Value;

    /// <summary>Ten seconds later.</summary>
    private void Pass()
    {
        _fixture.NowMicros += 10_000_000;
        Action[] due = [.. _fixture.Timers.Where(t => t.Time == TimeSpan.FromSeconds(10)).Select(t => t.Action)];
        _fixture.Timers.Clear();
        Array.ForEach(due, a => a());
        _fixture.RunUntil(() => _fixture.Stack.BackgroundOperations == 0);
    }

    [Fact]
    public void Replicas_are_told_from_time_to_time_while_files_are_open()
    {
        FileHandle file = _other.Create("f").Handle;
        OpenFile open = Open(file);
        Assert.Equal(0, Said);
        Pass();
        Pass();
        Assert.Equal(2, Said);
        _fixture.Files.Release(open);
        Pass();
        Pass();
        Assert.Equal(2, Said);
        // After a long pause a heartbeat precedes the use of the file.
        Pass();
        Open(file);
        Assert.Equal(3, Said);
    }

    /// <summary>The replicas stop counting on a mount half a minute after its last word.</summary>
    [Fact]
    public void A_file_opened_late_after_the_last_heartbeat_does_not_wait_for_the_next()
    {
        _fixture.NowMicros += 19_000_000;
        Open(_other.Create("f").Handle);
        Assert.Equal(1, Said);
    }

    [Fact]
    public void Heartbeats_do_not_pile_up_while_the_replicas_are_away()
    {
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Stack.StartAsync()));
        Open(_other.Create("f").Handle);
        _fixture.Invoker.Held = true;
        for (int i = 0; i < 5; i++)
        {
            _fixture.NowMicros += 10_000_000;
            _fixture.Timers[^1].Action();
        }
        Assert.Equal(1, Said);
        _fixture.Invoker.ExecuteAll();
        Assert.Equal(2, Said);
    }

    [Fact]
    public void A_file_that_another_mount_removes_is_read_on_but_not_found()
    {
        OpenFile created = _other.Create("f");
        _other.Wait(_other.Files.WriteAsync(created, 0, "text"u8, keepSetId: false));
        _other.Wait(_other.Files.FlushAsync(created));
        _other.Files.Release(created);
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Stack.StartAsync()));
        OpenFile open = Open(created.Handle);
        Assert.Equal(Errno.Ok, _other.Wait(_other.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, "f"u8)));
        _fixture.NowMicros += 2_000_000;
        byte[] text = new byte[10];
        Assert.Equal(4, _fixture.Wait(_fixture.Files.ReadAsync(open, 0, text, null)).Value);
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Files.GetAttrAsync(LoopMount.Root, open.Handle)).Error);
        Assert.True(Open(created.Handle).WasRemoved);
        _fixture.NowMicros += 2_000_000;
        // Another one that the kernel only remembers.
        Assert.Equal(Errno.ESTALE, _other.Wait(_other.Files.GetAttrAsync(LoopMount.Root, created.Handle)).Error);
    }

    /// <summary>Puts a new file in the place of "f", as another mount would.</summary>
    private void Replace()
    {
        _other.Files.Release(_other.Create("new"));
        Assert.Equal(Errno.Ok, _other.Wait(_other.Files.RenameAsync(LoopMount.Root, FileHandle.Root, "new"u8,
            FileHandle.Root, "f"u8, default)));
        _fixture.NowMicros += 2_000_000;
    }

    [Fact]
    public void A_retried_lookup_gets_what_it_finds_even_if_that_is_replaced_too()
    {
        const int Stale = -(int)Errno.ESTALE;
        var kernel = new TestKernel(_fixture);
        ulong LookUp() => MemoryMarshal.Read<FuseEntryOut>(kernel.Ask(FuseOpcode.Lookup, 1, TestKernel.Name("f")).Body)
            .NodeId;
        int Stat(ulong file) => kernel.Ask(FuseOpcode.GetAttr, file).Error;
        int Open(ulong file) => kernel.Ask(FuseOpcode.Open, file, TestKernel.Bytes(new FuseOpenIn())).Error;
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Stack.StartAsync()));
        Replace();
        ulong first = LookUp();
        Replace();
        Assert.Equal(Stale, Stat(first));
        ulong second = LookUp();
        Replace();
        Assert.Equal((0, 0), (Stat(second), Open(second)));
        // The next call is another one.
        ulong third = LookUp();
        Replace();
        Assert.Equal(Stale, Open(third));
    }

    [Fact]
    public void A_file_that_is_removed_while_a_mount_that_was_idle_opens_it_is_gone_or_stays()
    {
        Assert.Equal(Errno.Ok, _fixture.Wait(_fixture.Stack.StartAsync()));
        OpenFile created = _other.Create("f");
        FileHandle file = created.Handle;
        // An empty file would need no request for its data.
        _other.Wait(_other.Files.WriteAsync(created, 0, "text"u8, keepSetId: false));
        _other.Wait(_other.Files.FlushAsync(created));
        _other.Files.Release(created);
        // The mount's last heartbeat has expired.
        _fixture.NowMicros += 60_000_000;
        _drive.Skip(TimeSpan.FromMinutes(1));
        _fixture.Invoker.Held = true;
        ValueTask<Outcome<OpenFile>> opening = _fixture.Files.OpenAsync(LoopMount.Root, file, OpenMode.Read);
        _fixture.Invoker.Execute(0);
        _fixture.Invoker.Held = false;
        Assert.Equal(Errno.Ok, _other.Wait(_other.Files.UnlinkAsync(LoopMount.Root, FileHandle.Root, "f"u8)));
        _fixture.Invoker.ExecuteAll();
        Outcome<OpenFile> opened = _fixture.Wait(opening);
        Assert.True(opened.Error == Errno.ESTALE
            || !_fixture.Wait(_fixture.Files.ReadAsync(opened.Value, 0, new byte[10], null)).Failed);
    }
}

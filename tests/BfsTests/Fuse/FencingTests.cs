using System.Text;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>A mount loses a lock while it is cut off, or in a power failure, and another mount gets it.</summary>
public sealed class FencingTests : IDisposable
{
    private const string Theirs = "theirs";

    private static readonly FileLock s_flock = new(LockKind.Exclusive, OfWhole: true, Owner: 7, 0, ulong.MaxValue);
    private static readonly FileLock s_record = new(LockKind.Shared, OfWhole: false, Owner: 8, 0, 9);

    private readonly TestDrive _drive = new(TestDrive.SmallBytes) { CanLosePower = true };
    private TimedMount _mount = null!;
    private TimedMount _other = null!;
    private OpenFile _file = null!;
    private OpenFile _there = null!;

    private int LockLosses => _mount.Log.Count("were lost to another machine");

    public void Dispose() => _drive.Dispose();

    private void Start(bool delegates = false)
    {
        _mount = new TimedMount(_drive, delegates);
        _other = new TimedMount(_drive, delegates: false);
        _there = _other.Create("file");
        _other.Write(_there, 0, "before");
        Assert.Equal(Errno.Ok, _other.Fsync(_there));
        _mount.WarmUp();
        _file = _mount.Open(_there.Handle);
        Assert.Equal((Errno.Ok, delegates), (_mount.Fsync(_file), _mount.Mutator.HasDelegation));
    }

    private Errno Set(TimedMount mount, OpenFile file, FileLock wanted, bool waits = false) =>
        _drive.Wait(mount.Files.SetLockAsync(file, wanted, waits, call: null));

    private void OtherTakesOver(FileLock? wanted = null, bool writes = true, bool unlocks = false)
    {
        Assert.Equal(Errno.Ok, Set(_other, _there, wanted ?? s_flock, waits: true));
        Assert.Equal(Errno.Ok, writes ? _other.Write(_there, 0, Theirs) : Errno.Ok);
        Assert.Equal(Errno.Ok, unlocks ? _other.Lock(_there, LockKind.None) : Errno.Ok);
    }

    private string ReadThere() => _other.Read(_other.Open(_there.Handle));

    private async ValueTask<Errno> ChangeAsync(string how, OpenFile source) => how switch
    {
        "truncate" => (await _mount.Files.SetAttrAsync(LoopMount.Root, _file.Handle,
            new AttributeChange(SetAttrMask.Size, 0, 0, 0, 0, 0, 0))).Error,
        "punch" => await _mount.Files.AllocateAsync(_file, 0, 3, AllocateChange.Free, call: null),
        "copy" => (await _mount.Files.CopyAsync(source, 0, _file, 0, 1 << 20, call: null)).Error,
        _ => await WriteAsync(how == "scatter" ? 3 : 1),
    };

    private async ValueTask<Errno> WriteAsync(int places)
    {
        for (ulong i = 0; i < (ulong)places; i++)
        {
            // Those that end with a page wait for each other, and go together.
            await _mount.Files.WriteAsync(_file, 2 * i * 4096, new byte[4096], keepSetId: false);
        }
        return await _mount.Files.FlushAsync(_file);
    }

    [Theory]
    [InlineData("write", false)]
    [InlineData("write", true)]
    [InlineData("scatter", false)]
    [InlineData("truncate", false)]
    [InlineData("punch", false)]
    [InlineData("copy", false)]
    public void A_change_that_arrives_before_the_mount_knows_of_the_loss_is_refused(string how, bool isFreeAgain)
    {
        Start();
        OpenFile source = _mount.Create("source");
        _mount.Write(source, 1 << 20, "end");
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive[0].IsCutOff = true;
        OtherTakesOver(unlocks: isFreeAgain);
        ValueTask<Errno> change = ChangeAsync(how, source);
        _drive[0].Reconnect();
        Assert.Equal((Errno.EIO, Theirs, 1), (_drive.Wait(change), ReadThere(), LockLosses));
    }

    /// <summary>The mount is back, and its renewal is still on the way.</summary>
    [Fact]
    public void A_write_under_an_expired_lock_is_not_read_from_the_cache()
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive[0].Sending = operation => _drive[0].IsCutOff = (FileOp)operation.Span[0] == FileOp.SetLocks;
        OtherTakesOver(unlocks: true);
        OpenFile reader = _mount.Open(_file.Handle, OpenMode.ReadWrite | OpenMode.WithContent);
        Assert.Equal((Theirs, 0), (_mount.Read(reader), LockLosses));

        _drive[0].Sending = null;
        _drive[0].IsCutOff = true;
        Assert.Equal(Errno.Ok, _mount.Write(reader, 0, "mine"));
        byte[] data = new byte[Theirs.Length];
        ValueTask<Outcome<int>> read = _mount.Files.ReadAsync(reader, 0, data, call: null);
        _drive[0].Reconnect();

        Assert.Equal(Theirs, Encoding.UTF8.GetString(data, 0, _drive.Wait(read).Value));
    }

    /// <summary>As with a lock file: nothing but the replicas' record tells of the other holder.</summary>
    [Fact]
    public void A_lock_that_another_mount_held_in_between_is_not_renewed()
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive[0].IsCutOff = true;
        OtherTakesOver(writes: false, unlocks: true);
        _drive[0].Reconnect();
        _drive.Idle(0.1);
        Assert.Equal((1, Errno.Ok), (LockLosses, _other.Lock(_there)));
    }

    [Fact]
    public void A_mount_that_is_cut_off_keeps_a_lock_that_nobody_wants()
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive[0].IsCutOff = true;
        _drive.Idle(100);
        _drive[0].Reconnect();
        Assert.Equal((Errno.Ok, Errno.Ok, 0), (_mount.Write(_file, 0, "mine"), _mount.Fsync(_file), LockLosses));
        Assert.Equal(Errno.EAGAIN, _other.Lock(_there));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_file_is_fenced_on_that_mount_until_the_holder_unlocks_or_closes(bool closes)
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive[0].IsCutOff = true;
        OtherTakesOver(unlocks: true);
        _drive[0].Reconnect();
        _drive.Idle(0.1);
        Assert.Equal([Errno.EIO, Errno.EIO, Errno.EIO, Errno.EIO, Errno.EIO],
        [
            _drive.Wait(_mount.Files.ReadAsync(_file, 0, new byte[1], call: null)).Error, _mount.Write(_file, 0, "x"),
            _mount.Fsync(_file), _mount.Fsync(_file), _mount.Flush(_file),
        ]);
        // As the command that flock(1) runs does.
        OpenFile second = _mount.Open(_file.Handle);
        Assert.Equal((Theirs, Errno.EIO), (_mount.Read(second), _mount.Write(second, 0, "x")));
        Assert.Equal(Errno.EAGAIN, Set(_mount, second, s_record));
        if (closes)
        {
            _mount.Files.Release(_file);
        }
        else
        {
            Assert.Equal(Errno.Ok, _mount.Lock(_file, LockKind.None));
        }
        Assert.Equal((Errno.Ok, Errno.Ok, Errno.Ok),
            (Set(_mount, second, s_record), _mount.Write(second, 0, "T"), _mount.Fsync(second)));
        Assert.Equal("Theirs", ReadThere());
    }

    /// <summary>SQLite reads under a shared lock, and then takes more locks to write.</summary>
    [Fact]
    public void A_lost_record_lock_cannot_be_upgraded()
    {
        Start();
        FileLock exclusive = s_record with { Kind = LockKind.Exclusive };
        Assert.Equal(Errno.Ok, Set(_mount, _file, s_record));
        _drive[0].IsCutOff = true;
        OtherTakesOver(exclusive);
        Assert.Equal(Errno.Ok, Set(_other, _there, s_record with { Kind = LockKind.None }));
        _drive[0].Reconnect();
        Assert.Equal((Errno.EIO, Errno.EIO),
            (Set(_mount, _file, exclusive), Set(_mount, _file, exclusive with { First = 20, Last = 20 })));
        Assert.Equal((Errno.Ok, Errno.Ok),
            (Set(_mount, _file, s_record with { Kind = LockKind.None }), Set(_mount, _file, exclusive)));
    }

    /// <summary>The other mount has only read so far, so the change would undo nothing of it yet.</summary>
    [Theory]
    [InlineData("write", false)]
    [InlineData("write", true)]
    [InlineData("truncate", false)]
    [InlineData("punch", false)]
    [InlineData("punch", true)]
    public void The_loss_of_an_unsent_lock_fences_its_holder(string how, bool wasShared)
    {
        Start(delegates: true);
        Assert.Equal(Errno.Ok, Set(_mount, _file, s_record));
        Assert.Equal(Errno.Ok, wasShared ? Errno.Ok : Set(_mount, _file, s_record with { Kind = LockKind.None }));
        if (!wasShared)
        {
            // A file of whose locks the replicas never heard.
            _file = _mount.Create("new");
            _mount.Write(_file, 0, "before");
        }
        Assert.Equal(Errno.Ok, Set(_mount, _file, s_record with { Kind = LockKind.Exclusive }));
        _mount.Stat(_file.Handle);
        _drive[0].IsCutOff = true;
        ValueTask<Errno> change = ChangeAsync(how, _file);
        _there = _other.Open(_file.Handle);
        OtherTakesOver(s_record, writes: false);
        _drive[0].Reconnect();
        _drive.Wait(change);
        _drive.Idle(0.1);
        Assert.Equal((Errno.EIO, "before", 1), (_mount.Fsync(_file), ReadThere(), LockLosses));
    }

    [Theory]
    [InlineData("write")]
    [InlineData("truncate")]
    [InlineData("punch")]
    [InlineData(null)]
    public void An_unsent_lock_is_lost_to_a_mount_that_only_reads_and_unlocks_again(string? how)
    {
        Start(delegates: true);
        _file = _mount.Create("new");
        _mount.Write(_file, 0, "before");
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _mount.Stat(_file.Handle);
        _drive[0].IsCutOff = true;
        ValueTask<Errno> change = how is null ? default : ChangeAsync(how, _file);
        _there = _other.Open(_file.Handle);
        OtherTakesOver(writes: false, unlocks: true);
        _drive[0].Reconnect();
        _drive.Wait(change);
        _drive.Idle(0.1);
        Assert.Equal((Errno.EIO, "before", 1), (_mount.Fsync(_file), ReadThere(), LockLosses));
    }

    [Fact]
    public void A_new_lock_waits_until_pages_from_a_released_one_are_written_or_refused()
    {
        Start(delegates: true);
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        Assert.True(_mount.Files.BeforeUnlockAsync(_file, s_flock.Owner).AsTask().IsCompleted);
        Assert.Equal(Errno.Ok, _mount.Lock(_file, LockKind.None));
        Latch written = new();
        EventPump.Serve(_mount.Files.Events.PageWriteBacks, _ => written.WaitAsync());
        OtherTakesOver(writes: false, unlocks: true);
        ValueTask<Errno> again = _mount.Files.SetLockAsync(_file, s_flock, waits: false, call: null);
        _drive.Idle(0.1);
        Assert.Equal((Errno.EIO, "before"), (_drive.Wait(WriteAsync(places: 1)), ReadThere()));
        written.Set();
        Assert.Equal(Errno.Ok, _drive.Wait(again));
    }

    /// <summary>Under the delegation an unlock leaves the dirty pages of a memory map with the kernel.</summary>
    [Fact]
    public void Pages_from_a_released_lock_do_not_overwrite_the_next_holder_s_data()
    {
        Start(delegates: true);
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        Assert.True(_mount.Files.BeforeUnlockAsync(_file, s_flock.Owner).AsTask().IsCompleted);
        Assert.Equal(Errno.Ok, _mount.Lock(_file, LockKind.None));
        var written = Signal.Rent();
        EventPump.Serve(_mount.Files.Events.PageWriteBacks, _ => written.Task);
        // The replicas still have the first lock, so this takes half a minute.
        OtherTakesOver(unlocks: true);
        Assert.Equal((Errno.EIO, Theirs), (_drive.Wait(WriteAsync(places: 1)), ReadThere()));
        written.Set();
        _drive.Idle(0.1);
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Write(_file, 0, "T"), _mount.Fsync(_file)));
    }

    [Fact]
    public void A_holder_that_only_loses_the_delegation_keeps_its_locks_and_changes()
    {
        Start(delegates: true);
        _file = _mount.Create("new");
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Fsync(_file), _mount.Lock(_file)));
        _drive[0].IsCutOff = true;
        _mount.Write(_file, 0, "mine");
        _there = _other.Open(_file.Handle);
        _drive[0].Reconnect();
        Assert.Equal((Errno.Ok, 0), (_mount.Fsync(_file), LockLosses));
        _drive.Idle(0.1);
        Assert.Equal(("mine", Errno.EAGAIN, 1), (ReadThere(),
            _other.Lock(_there), _mount.Log.Count("lost its delegation")));
    }

    [Fact]
    public void A_lock_held_for_a_second_outlasts_the_delegation()
    {
        Start(delegates: true);
        _file = _mount.Create("new");
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive.Idle(1.1);
        _drive[0].IsCutOff = true;
        Assert.Equal(Errno.EAGAIN, _other.Lock(_other.Open(_file.Handle)));
    }

    [Fact]
    public void A_write_under_a_lock_succeeds_after_a_power_failure()
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive.LosePower();
        Assert.Equal((Errno.Ok, Errno.Ok), (_mount.Write(_file, 0, "BE"), _mount.Fsync(_file)));
        Assert.Equal(("BEfore", 0, Errno.EAGAIN), (ReadThere(), LockLosses, _other.Lock(_there)));
    }

    [Fact]
    public void A_change_by_another_program_that_an_unlock_overtakes_is_made()
    {
        Start();
        Assert.Equal(Errno.Ok, _mount.Lock(_file));
        _drive[0].IsCutOff = true;
        ValueTask<Errno> truncation = ChangeAsync("truncate", _file);
        ValueTask<Errno> unlock = _mount.Files.SetLockAsync(_file, s_flock with { Kind = LockKind.None }, false, null);
        _drive[0].Reconnect();
        Assert.Equal((Errno.Ok, Errno.Ok, ""), (_drive.Wait(unlock), _drive.Wait(truncation), ReadThere()));
    }
}

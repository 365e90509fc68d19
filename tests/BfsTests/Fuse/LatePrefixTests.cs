using BfsCore.FileProtocol;
using static BfsTests.Fuse.PartialHolders;
using static BfsTests.Fuse.TimedMount;

namespace BfsTests.Fuse;

/// <summary>A holder is cut off and copies warm7 to a name that another mount takes, so the copy is lost.</summary>
public sealed class LatePrefixTests : IDisposable
{
    private static readonly Caller s_root = LoopMount.Root;

    private readonly PartialHolders _holders = new();

    private TestDrive Drive => _holders.Drive;

    private TimedMount Holder => _holders.Mounts[0];

    private TimedMount Other => _holders.Mounts[1];

    private FileHandle Home => _holders.Homes[0];

    public void Dispose() => _holders.Dispose();

    [Theory]
    [InlineData("remove", 0)]
    [InlineData("remove", 0.02)]
    [InlineData("replace", 0)]
    [InlineData("truncate", 0)]
    [InlineData("overwrite", 0)]
    [InlineData("overwrite", 0.02)]
    public void A_queued_change_does_not_destroy_the_original_of_a_lost_copy(string how, double pauseSeconds)
    {
        CutOffAndCopy();
        // A pause puts it into a batch of its own.
        Drive.Idle(pauseSeconds);
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy(how)));
        LoseTheCopy();
        Assert.Equal("x", Load(Other, Home, "warm7"));
        Assert.Equal(1, Holder.Log.Count("warm7: an acknowledged change is lost: it was not sent"));
    }

    [Fact]
    public void A_removal_that_waited_for_the_queue_fails()
    {
        CutOffAndCopy();
        _holders.Save(Other, Home, "copy", "theirs");
        ValueTask<Errno> removing = Destroy("remove");
        Assert.False(removing.IsCompleted);
        Drive[0].Reconnect();
        Assert.Equal((Errno.EIO, "x"), (Drive.Wait(removing), Load(Other, Home, "warm7")));
    }

    [Theory]
    [InlineData("remove")]
    [InlineData("replace")]
    [InlineData("truncate")]
    public void A_removal_fails_after_the_loss_until_the_mount_is_resumed(string how)
    {
        CutOffAndCopy();
        LoseTheCopy();
        Drive.Idle(60);
        Assert.Equal((Errno.EROFS, "x"), (Drive.Wait(Destroy(how)), Load(Other, Home, "warm7")));
        Assert.Equal(1, Holder.Log.Count("is read-only now"));
        Assert.Equal((Errno.Ok, Errno.Ok), (Resume(), Drive.Wait(Destroy(how))));
    }

    [Fact]
    public void A_write_after_the_loss_fails_at_once_and_is_not_counted_as_lost()
    {
        CutOffAndCopy();
        LoseTheCopy();
        long lost = Holder.Stack.LostMutations;
        OpenFile original = OpenOriginal();
        Assert.Equal(Errno.EROFS, Drive.Wait(Holder.Files.WriteAsync(original, 0, "y"u8, keepSetId: false)));
        Assert.Equal((Errno.Ok, "x"), (Holder.Flush(original), Load(Other, Home, "warm7")));
        Assert.Equal(lost, Holder.Stack.LostMutations);
    }

    [Fact]
    public void Mapped_pages_that_are_buffered_at_the_resumption_are_reported_as_lost()
    {
        CutOffAndCopy();
        LoseTheCopy();
        long lost = Holder.Stack.LostMutations;
        OpenFile original = OpenOriginal();
        Assert.Equal(Errno.Ok, Drive.Wait(Holder.Files.WritePagesAsync(original, 0, "y"u8, keepSetId: false)));
        Assert.Equal(Errno.Ok, Resume());
        Assert.Equal((Errno.EIO, "x"), (Holder.Flush(original), Load(Other, Home, "warm7")));
        Assert.Equal(lost + 1, Holder.Stack.LostMutations);
    }

    [Fact]
    public void A_power_failure_does_not_resume_the_mount()
    {
        CutOffAndCopy();
        _holders.Save(Holder, Home, "later", "undone");
        LoseTheCopy();
        Drive.LosePower();
        Drive.Idle(10);
        Assert.Equal((1, Errno.EROFS), (Holder.Log.Count("rollback:"), Drive.Wait(Destroy("remove"))));
    }

    [Fact]
    public void A_resumption_that_its_user_has_given_up_leaves_the_mount_read_only()
    {
        CutOffAndCopy();
        LoseTheCopy();
        Drive[0].IsCutOff = true;
        CallToken call = new();
        ValueTask<Errno> resuming = Holder.Stack.ResumeAsync(call);
        call.Interrupted = true;
        Drive[0].Reconnect();
        Drive.Wait(resuming);
        Assert.Equal(Errno.EROFS, Drive.Wait(Destroy("remove")));
    }

    [Fact]
    public void New_files_after_a_lost_copy_still_arrive()
    {
        CutOffAndCopy();
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy("remove")));
        _holders.Save(Holder, Home, "later", "kept");
        LoseTheCopy();
        Assert.Equal("kept", Load(Other, Home, "later"));
    }

    [Fact]
    public void Data_for_a_file_whose_truncation_was_not_sent_stays_out_of_it()
    {
        CutOffAndCopy();
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy("truncate")));
        _holders.Save(Holder, Home, "warm7", "new");
        LoseTheCopy();
        Assert.Equal("x", Load(Other, Home, "warm7"));
    }

    [Fact]
    public void A_late_move_is_complete_if_nothing_is_refused()
    {
        CutOffAndCopy();
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy("remove")));
        _holders.Save(Other, Home, "unrelated", "theirs");
        Drive[0].Reconnect();
        Drive.Idle(0.5);
        Assert.Equal(("x", null), (Load(Other, Home, "copy"), Load(Other, Home, "warm7")));
        Assert.Equal(0, Holder.Stack.LostMutations);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_removal_that_is_queued_during_a_power_failure_does_not_follow_the_undone_copy(bool isReportedLate)
    {
        Drive.ReportsLossLate = isReportedLate;
        Assert.Equal(Errno.Ok, Holder.FsyncDirectory(Home));
        _holders.Save(Holder, Home, "copy", "x");
        Drive.Idle(0.02);
        Drive[0].IsCutOff = true;
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy("remove")));
        Drive.LosePower();
        Drive[0].Reconnect();
        Drive.Idle(0.5);
        Assert.Equal((null, "x"), (Load(Other, Home, "copy"), Load(Other, Home, "warm7")));
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy("remove")));
    }

    /// <param name="isReportedLate">Another request in flight delays the report, except for a durable one.</param>
    /// <param name="removes">A removal splits the late batch into parts.</param>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_change_that_a_power_failure_has_refused_leaves_the_mount_writable(bool isReportedLate, bool removes)
    {
        Drive.ReportsLossLate = isReportedLate;
        Assert.Equal(Errno.Ok, Holder.FsyncDirectory(Home));
        _holders.Save(Holder, Home, "undone", "x");
        Drive.Idle(0.02);
        Drive[0].IsCutOff = true;
        _holders.Save(Holder, Home, "undone", "y");
        if (removes)
        {
            Assert.Equal(Errno.Ok, Drive.Wait(Destroy("remove")));
        }
        Drive.LosePower();
        Drive[0].Reconnect();
        Drive.Idle(10);
        Assert.Equal((1, Errno.Ok), (Holder.Log.Count("rollback:"), Drive.Wait(Destroy("remove"))));
    }

    [Fact]
    public void A_batch_in_turn_that_relies_on_an_undone_rename_leaves_the_mount_writable()
    {
        Drive.ReportsLossLate = true;
        Assert.False(Drive.Wait(Holder.Files.MkdirAsync(s_root, Home, Bytes("name"), 0x1ed)).Failed);
        Assert.Equal(Errno.Ok, Holder.FsyncDirectory(Home));
        // The rename of a directory bypasses the queue, so its loss leaves the next batch in turn.
        Assert.Equal(Errno.Ok,
            Drive.Wait(Holder.Files.RenameAsync(s_root, Home, Bytes("name"), Home, Bytes("moved"), RenameFlags.None)));
        Drive[0].IsCutOff = true;
        _holders.Save(Holder, Home, "name", "x");
        Drive.LosePower();
        Drive[0].Reconnect();
        Drive.Idle(10);
        Assert.NotEqual(0, Holder.Log.Count("an acknowledged change is lost"));
        Assert.Equal((1, Errno.Ok), (Holder.Log.Count("rollback:"), Drive.Wait(Destroy("remove"))));
    }

    /// <param name="pauseSeconds">A pause puts the removal into a batch of its own.</param>
    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, 0)]
    [InlineData(true, 0.02)]
    public void A_power_failure_does_not_undo_a_late_copy_before_the_removal(bool isReportedLate, double pauseSeconds)
    {
        Drive.ReportsLossLate = isReportedLate;
        CutOffAndCopy();
        Drive.Idle(pauseSeconds);
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy("remove")));
        LosePowerAfterTheFirstLatePart();
        Assert.Equal(("x", null), (Load(Other, Home, "copy"), Load(Other, Home, "warm7")));
    }

    [Fact]
    public void A_late_part_that_relies_on_an_undone_removal_leaves_the_mount_writable()
    {
        Drive.ReportsLossLate = true;
        _holders.Save(Holder, Home, "warm6", "w");
        Drive.Idle(0.02);
        Drive[0].IsCutOff = true;
        Assert.Equal(Errno.Ok, Drive.Wait(Destroy("remove")));
        Assert.Equal(Errno.Ok, Drive.Wait(Holder.Files.UnlinkAsync(s_root, Home, Bytes("warm5"))));
        _holders.Save(Holder, Home, "warm7", "new");
        LosePowerAfterTheFirstLatePart();
        Assert.NotEqual(0, Holder.Log.Count("an acknowledged change is lost"));
        Assert.Equal((1, Errno.Ok), (Holder.Log.Count("rollback:"), Drive.Wait(Destroy("remove"))));
    }

    [Fact]
    public void Each_refused_change_of_a_file_is_logged_and_counted()
    {
        Drive[0].IsCutOff = true;
        _holders.Save(Holder, Home, "warm7", "a");
        _holders.Save(Holder, Home, "warm7", "b");
        _holders.Save(Other, Home, "warm7", "c");
        Drive[0].Reconnect();
        Drive.Idle(0.5);
        Assert.Equal((2, 2), (Holder.Log.Count("warm7: an acknowledged"), Holder.Stack.LostMutations));
    }

    private void CutOffAndCopy()
    {
        _holders.Save(Holder, Home, "warm6", "w");
        Drive.Idle(0.02);
        Drive[0].IsCutOff = true;
        _holders.Save(Holder, Home, "copy", "x");
    }

    private void LoseTheCopy()
    {
        _holders.Save(Other, Home, "copy", "theirs");
        Drive[0].Reconnect();
        Drive.Idle(0.5);
    }

    private void LosePowerAfterTheFirstLatePart()
    {
        _holders.Save(Other, Home, "unrelated", "theirs");
        Drive[0].Executing = () =>
        {
            if (Drive[0].Log is [.., FileOp.Fsync, FileOp.Changes])
            {
                Drive[0].Executing = null;
                Drive.LosePower();
            }
        };
        Drive[0].Reconnect();
        Drive.Idle(10);
        Assert.Null(Drive[0].Executing);
    }

    private Errno Resume() => Drive.Wait(Holder.Stack.ResumeAsync(new CallToken()));

    private OpenFile OpenOriginal() => Holder.Open(Holder.Find("warm7", Home).Value.Handle);

    private ValueTask<Errno> Destroy(string how) => how switch
    {
        "remove" => Holder.Files.UnlinkAsync(s_root, Home, Bytes("warm7")),
        "replace" => Holder.Files.RenameAsync(s_root, Home, Bytes("warm6"), Home, Bytes("warm7"), RenameFlags.None),
        "truncate" => TruncateAsync(),
        _ => Overwrite(),
    };

    private async ValueTask<Errno> TruncateAsync() => (await Holder.Files.OpenAsync(s_root,
        Holder.Find("warm7", Home).Value.Handle, OpenMode.ReadWrite | OpenMode.Truncate)).Error;

    private ValueTask<Errno> Overwrite()
    {
        _holders.Save(Holder, Home, "warm7", "y");
        return new(Errno.Ok);
    }
}

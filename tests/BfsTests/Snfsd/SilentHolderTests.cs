using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

/// <summary>Which snapshots say that they miss a mount. Client 0 holds the drive, and does not answer.</summary>
public sealed class SilentHolderTests : IDisposable
{
    private const int Clients = 40;

    private readonly SnapshotDrive _drive = new(clients: Clients);

    public SilentHolderTests()
    {
        Assert.Equal(Errno.Ok, Files.Delegate().Status);
        Files.Client = 1;
    }

    private TestVolume Files => _drive.Files;

    private string[] Marked =>
        [.. _drive.List().Snapshots.Where(s => s.Flags == SnapshotFlags.MissesMount).Select(s => s.Name)];

    public void Dispose() => _drive.Dispose();

    [Fact]
    public void Only_the_first_snapshot_waits_for_a_dead_holder()
    {
        _drive.Request("first");
        _drive.Jump(5 * SnapshotDrive.Second);
        _drive.Take("second");
        Assert.Equal(["first"], Marked);
    }

    [Fact]
    public void A_scheduled_snapshot_in_the_step_that_gives_up_does_not_wait_again()
    {
        _drive.Request("first");
        _drive.Sign(new DriveCommand([], new SnapshotSchedule(1, 0, 0, 0, 0)));
        Files.NextTime += 5 * SnapshotDrive.Second;
        Files.DoBackgroundWork();
        Assert.Equal([SnapshotFlags.MissesMount, SnapshotFlags.None], _drive.List().Snapshots.Select(s => s.Flags));
    }

    [Fact]
    public void The_first_snapshot_after_a_revocation_is_marked()
    {
        Files.Revoke();
        _drive.Take("first");
        _drive.Take("second");
        Assert.Equal(["first"], Marked);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Dry_runs_leave_the_mark_to_the_next_snapshot(int count)
    {
        Files.Client = 0;
        Files.Return();
        FileHandle snapshot = _drive.Take("before");
        Files.Delegate();
        Files.Client = 1;
        Files.Revoke();
        for (int i = 0; i < count; i++)
        {
            _drive.Restore(snapshot, "", RestoreOptions.DryRun);
        }
        _drive.Take("first");
        Assert.Equal(["first"], Marked);
    }

    [Fact]
    public void Late_changes_mark_exactly_the_snapshots_that_lack_them()
    {
        Files.Client = 0;
        Files.Return();
        _drive.Take("before");
        Assert.Equal(Errno.Ok, Files.Delegate().Status);
        Files.Client = 1;
        Files.Revoke();
        _drive.Take("first");
        _drive.Take("second");

        WriteBackLate(client: 0);
        Files.Return();
        _drive.Find(_drive.Take("after"), "queued");

        Assert.Equal(["first", "second"], Marked);
    }

    [Fact]
    public void Late_changes_mark_the_snapshots_though_they_bring_a_new_delegation()
    {
        Files.Revoke();
        _drive.Take("first");
        _drive.Take("second");
        Files.NextTime += SnapshotDrive.Hour;

        WriteBackLate(client: 0, new Change(0, default, Files.Encode(() => Files.Delegate())));

        Assert.Equal(1u, Files.Service.Volume.Super.DelegatedTo);
        Assert.Equal(["first", "second"], Marked);
        Assert.True(Annex.Read(Files.Service.Volume, AnnexPage.SilentHolders).IsEmpty);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_mark_goes_when_no_change_can_arrive_any_more(bool mountsAgain)
    {
        _drive.Request("first");
        _drive.Jump(5 * SnapshotDrive.Second);
        Assert.Equal(["first"], Marked);

        Files.Client = 0;
        Assert.Equal(Errno.Ok, (mountsAgain ? Files.ReclaimOrphans() : Files.Return()).Status);

        Assert.Empty(Marked);
        Assert.True(Annex.Read(Files.Service.Volume, AnnexPage.SilentHolders).IsEmpty);
    }

    [Fact]
    public void Any_number_of_holders_can_be_silent()
    {
        Files.Revoke();
        for (int client = 2; client < Clients; client++)
        {
            Files.NextTime += SnapshotDrive.Hour;
            Files.Client = client;
            Assert.Equal(Errno.Ok, Files.Delegate().Status);
            Files.Client = 1;
            Files.Revoke();
        }
        _drive.Take("first");
        _drive.Take("second");

        Files.Client = Clients - 1;
        Files.Return();
        Assert.Equal(["first"], Marked);
        WriteBackLate(client: 0);
        Assert.Equal(["first", "second"], Marked);
    }

    [Fact]
    public void A_withdrawn_snapshot_passes_its_mark_to_one_that_was_taken_meanwhile()
    {
        Files.Client = 0;
        Files.Return();
        FileHandle snapshot = _drive.Take("before");
        Files.Delegate();
        Files.Client = 1;
        Files.Revoke();
        Files.RestoreSnapshot(snapshot.Generation, "", RestoreOptions.DryRun);
        _drive.Take("meanwhile");
        Files.FinishBackgroundWork();
        _drive.Take("after");

        Assert.Equal(["meanwhile"], Marked);
        Files.Client = 0;
        Files.Return();
        Assert.Empty(Marked);
    }

    [Fact]
    public void A_revoked_holder_that_returns_with_nothing_marks_no_snapshot()
    {
        Files.Revoke();
        Files.Client = 0;
        Assert.Equal(Errno.ESTALE, Files.Return().Status);
        _drive.Take("first");
        Assert.Empty(Marked);
    }

    private void WriteBackLate(int client, params Change[] more)
    {
        Files.Client = client;
        byte[] changes = TestVolume.ChangesOperation(
            [new Change(0, default, Files.Encode(() => Files.Mkdir(FileHandle.Root, "queued"))), .. more]);
        // After the header of root without groups: how many changes precede these.
        BitConverter.TryWriteBytes(changes.AsSpan(12), FileLimits.Late + (ulong)Files.NextTime);
        Assert.Equal(Errno.Ok, Files.Execute(changes).Status);
    }
}

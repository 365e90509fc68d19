using BfsCore.Hosting.Storage;
using BfsCore.State;
using BfsSim.Storage;

namespace BfsTests.State;

/// <summary>
/// Bulk data is written once, and the log and the image keep their promises (docs/internals/state.md).
/// </summary>
public sealed class BulkLogTests
{
    private const int PageBytes = PagedState.PageBytes;

    private readonly SimulatedMachine _machine = new(1);
    private readonly BulkReplica _replica;

    public BulkLogTests() => _replica = new BulkReplica(_machine);

    [Fact]
    public void Blocks_for_vacant_pages_reach_neither_log_nor_journal_although_syncs_overtake_executions() =>
        _replica.Live(() =>
        {
            for (int round = 0; round < 2; round++)
            {
                // The second round lies below the pages of the first.
                for (int page = 96 - (round * 96); page < 192 - (round * 96); page += 32)
                {
                    _replica.Vote(page, 32);
                    _replica.RequestSync();
                    _machine.LetTimePass(1_000);
                    _replica.Execute();
                    _machine.LetTimePass(1_000);
                }
                _replica.Save();
                Assert.InRange(_replica.Log.Bytes, 0, PageBytes);
                Assert.InRange(_machine.Files.Find("state.journal")!.Length, 0, 2 * PageBytes);
            }
            Assert.Equal(6, _replica.Log.Synced);
        });

    [Fact]
    public void A_sync_waits_only_briefly_for_a_batch_that_is_not_executed()
    {
        _replica.Live(() =>
        {
            _replica.Vote(0, 4);
            _replica.RequestSync();
            _machine.LetTimePass((BulkLog.MaxSyncDelayMillis + 1) * 1000);
            Assert.Equal(1, _replica.Log.Synced);
        });
        _replica.FailPower(PowerLoss.All);
        _replica.Live(() => Assert.Equal(1, _replica.CountRecords()), checks: false);
    }

    [Theory]
    [InlineData(false, 0)]
    [InlineData(true, (int)PowerLoss.Some)]
    [InlineData(true, (int)PowerLoss.All)]
    [Trait("Category", "Slow")]
    public void A_stop_at_any_change_leaves_a_checkpoint_and_what_the_log_has_promised(bool failsPower, int loss)
    {
        for (int seed = 0; seed < TestSize.Of(1, 10); seed++)
        {
            bool wasKilled = true;
            for (int changes = 0; wasKilled; changes++)
            {
                var replica = new BulkReplica(new SimulatedMachine(seed + loss));
                wasKilled = replica.Live(() => Repeat(replica.Step, 120), changes);
                if (failsPower)
                {
                    replica.FailPower((PowerLoss)loss);
                }
                replica.Live(() => { }, recovers: changes % 5 == 0);
            }
        }
    }

    [Fact]
    public void Any_series_of_crashes_and_power_failures_leaves_a_checkpoint_and_the_synced_log() => RunSeries(0, 12);

    [Fact]
    [Trait("Category", "Long")]
    public void Many_more_series_leave_a_checkpoint_and_the_synced_log() => RunSeries(12, TestSize.Of(60, 3000));

    /// <summary>Starts are killed too, some recompute the digests, and the disk fills up.</summary>
    private static void RunSeries(int firstSeed, int endSeed)
    {
        int lostTails = 0;
        for (int seed = firstSeed; seed < endSeed; seed++)
        {
            var machine = new SimulatedMachine(seed);
            var replica = new BulkReplica(machine);
            for (int life = 0; life < 12; life++)
            {
                int fillsAt = machine.Random.Below(1500), step = 0;
                replica.Live(() => Repeat(() =>
                {
                    machine.Files.FreeBytes = ++step > fillsAt && step < fillsAt + 60 ? 0 : null;
                    replica.Step();
                }, 400), machine.Random.Below(machine.Random.Choose(20, 150, 600)), machine.Random.PerMille(200));
                machine.Files.FreeBytes = null;
                if (machine.Random.PerMille(500))
                {
                    replica.FailPower(machine.Random.Choose(PowerLoss.Some, PowerLoss.Some, PowerLoss.All));
                }
            }
            lostTails += replica.LostTails;
        }
        Assert.True(lostTails > 0);
    }

    [Fact]
    public void A_start_needs_no_space_for_placed_data()
    {
        _replica.Live(WriteAndSync);
        _replica.Live(() => { });
        long pages = _machine.Files.Find("state.image")!.UsedPages.Count();
        _replica.Live(() => Assert.InRange(_replica.Log.Bytes, 0, PageBytes));
        Assert.Equal(8, pages);
        Assert.Equal(pages, _machine.Files.Find("state.image")!.UsedPages.Count());
    }

    [Fact]
    public void A_replayed_journal_does_not_erase_what_was_placed_after_its_save()
    {
        _replica.Live(() =>
        {
            WriteAndSync();
            _replica.Save();
            _replica.Vote(50, 1, cleared: 0);
            _replica.Execute();
            _replica.Save();
            _replica.Vote(0, 4);
            _replica.Execute();
            _replica.Sync();
        });
        _replica.FailPower(PowerLoss.All);
        _replica.Live(() => Assert.Equal(0, _replica.LostTails));
    }

    /// <summary>A save has copied them into the log, and was killed before it synced that.</summary>
    [Fact]
    public void A_start_removes_no_pages_that_the_log_on_the_disk_refers_to()
    {
        bool wasKilled = true;
        for (int changes = 0; wasKilled; changes++)
        {
            var replica = new BulkReplica(new SimulatedMachine(1));
            replica.Live(() =>
            {
                replica.Vote(0, 4);
                replica.Execute();
                replica.Repeat(1);
                replica.Sync();
                replica.KillAfter(changes: 1);
                replica.Save();
            });
            wasKilled = replica.Live(() => { }, changes, recovers: true);
            replica.FailPower(PowerLoss.All);
            replica.Live(() => Assert.Equal(0, replica.LostTails));
        }
    }

    /// <summary>The page cache then has pages that the disk lacks, and that no later sync writes.</summary>
    [Fact]
    public void A_start_after_a_failed_sync_relies_on_no_placed_page()
    {
        _replica.Live(() =>
        {
            WriteAndSync();
            _replica.FailSync();
        });
        _replica.Live(() => { });
        _replica.Live(() => { });
        _replica.FailPower(PowerLoss.All);
        _machine.Files.Find("state.image")!.Flip(5 * PageBytes, 1);
        _replica.Live(() => Assert.Equal(0, _replica.LostTails));
    }

    /// <summary>A drive has grown, and its image is lost.</summary>
    [Fact]
    public void A_placed_page_beyond_the_last_file_of_the_image_is_only_unreadable()
    {
        using var directory = new TempDirectory();
        using var file = new LongFile(directory.File("state.image"), pieceBytes: 16 * PageBytes);
        var image = new SharedImage(file, SystemStorage.Instance, directory.Path);
        Assert.ThrowsAny<IOException>(() => image.Read(20 * PageBytes, new byte[PageBytes]));
    }

    [Fact]
    public void Lost_digests_are_recomputed_without_the_placed_pages()
    {
        _replica.Live(() =>
        {
            _replica.Vote(100, 4);
            _replica.Execute();
            _replica.Save();
            WriteAndSync();
        });
        _machine.Files.Remove(name => name == "state.digests");
        _replica.Live(() => Assert.True(_replica.File.PagesChecked > 0));
    }

    [Fact]
    public void A_damaged_placed_page_ends_the_log_there_and_the_replica_does_not_vote()
    {
        _replica.Live(WriteAndSync);
        _machine.Files.Find("state.image")!.Flip(5 * PageBytes, 1);
        // Also if the start that finds it is killed.
        for (int changes = 0; _replica.Live(() => Assert.True(_replica.MayHaveLostItsEnd), changes, checks: false);)
        {
            changes++;
        }
        _replica.Live(() => Assert.True(_replica.MayHaveLostItsEnd), checks: false);
        _machine.Files.Find("state.image")!.Flip(5 * PageBytes, 1);
        _replica.Live(() => Assert.Equal(1, _replica.CountRecords()), checks: false);
    }

    /// <summary>A crash-only replica must then be blank, or it would deny what it has synced.</summary>
    [Theory]
    [InlineData("flipped", false)]
    [InlineData("unreadable", true)]
    [InlineData("lost", true)]
    public void Data_whose_loss_no_power_failure_explains_counts_as_a_damaged_log(string damage, bool failsPower)
    {
        bool wasKilled = true;
        for (int changes = 0; wasKilled; changes++)
        {
            var machine = new SimulatedMachine(1);
            var replica = new BulkReplica(machine);
            replica.Live(() => WriteAndSync(replica));
            if (failsPower)
            {
                replica.FailPower(PowerLoss.All);
            }
            SimFile image = machine.Files.Find("state.image")!;
            image.Flip(5 * PageBytes, 1);
            if (damage == "unreadable")
            {
                image.MakeUnreadable(5);
            }
            machine.Files.Remove(name => damage == "lost" && name.StartsWith("state.", StringComparison.Ordinal));

            wasKilled = replica.Live(() => { }, changes, checks: false);
            replica.Live(() =>
            {
                Assert.True(replica.HasLostRecords);
                replica.StopVoting();
            }, checks: false);
            replica.Live(() => Assert.False(replica.HasLostRecords), checks: false);
        }
    }

    [Fact]
    public void Starts_without_the_image_lose_nothing_if_it_is_put_back()
    {
        _replica.Live(WriteAndSync);
        string[] names = ["state.image", "state.digests", "state.meta", "state.regions"];
        SimFile[] files = [.. names.Select(name => _machine.Files.Find(name)!)];
        _machine.Files.Remove(names.Contains);
        for (int start = 0; start < 2; start++)
        {
            _replica.Live(() =>
            {
                Assert.True(_replica.MayHaveLostItsEnd && _replica.Log.LacksImage);
                _replica.StopVoting();
                Assert.Equal(0, _replica.CountRecords());
            }, checks: false);
        }
        names.Zip(files).ToList().ForEach(file => _machine.Files.Link(file.First, file.Second));
        _replica.Live(() => Assert.False(_replica.Log.LacksImage));
    }

    [Fact]
    public void A_state_gets_the_version_that_earlier_releases_refuse_with_its_first_bulk_data() =>
        _replica.Live(() =>
        {
            _replica.Mark();
            Assert.Equal(3u, StateMeta.VersionOf(_machine.Read("state.meta", StateMeta.MaxBytes)));
            _replica.Vote(0, 4);
            Assert.Equal(5u, StateMeta.VersionOf(_machine.Read("state.meta", StateMeta.MaxBytes)));
            Assert.Null(_machine.Files.Find("state.regions"));
        });

    /// <summary>The kernel reports a failed writeback once, and perhaps to the save.</summary>
    [Fact]
    public void A_failed_sync_of_the_image_is_final_if_it_may_have_lost_placed_pages()
    {
        SimProcess process = _machine.Start();
        var file = new FailingFile();
        var failures = new List<IOException>();
        var image = new SharedImage(file, process, SimulatedMachine.Directory) { Failed = failures.Add };
        file.FailsOnce = true;
        Assert.Throws<IOException>(image.Sync);
        image.Sync();
        Assert.Empty(failures);

        image.Place(0, new byte[PageBytes]);
        file.FailsOnce = true;
        Assert.Throws<IOException>(image.Sync);
        Assert.Single(failures);
        Assert.Throws<IOException>(image.SyncPlaced);
        Assert.Throws<IOException>(image.Sync);
    }

    [Fact]
    public void The_log_does_not_sync_the_image_again_after_it_has_waited_for_a_save()
    {
        using var file = new FailingFile();
        var image = new SharedImage(file, _machine.Start(), SimulatedMachine.Directory);
        var log = new Thread(image.SyncPlaced);
        int syncs = 0;
        file.Syncing = () =>
        {
            if (++syncs == 1)
            {
                log.Start();
                _ = SpinWait.SpinUntil(() => log.ThreadState.HasFlag(ThreadState.WaitSleepJoin), 500);
            }
        };
        image.Place(0, new byte[PageBytes]);
        image.Sync();
        log.Join();
        Assert.Equal(1, syncs);
    }

    private static void Repeat(Action step, int times)
    {
        for (int i = 0; i < times; i++)
        {
            step();
        }
    }

    private void WriteAndSync() => WriteAndSync(_replica);

    private static void WriteAndSync(BulkReplica replica)
    {
        foreach (int page in (int[])[0, 4])
        {
            replica.Vote(page, 4);
            replica.Execute();
        }
        replica.Mark();
        replica.Sync();
    }

    private sealed class FailingFile : ISparseFile
    {
        public bool FailsOnce { get; set; }

        public Action? Syncing { get; set; }

        public long Length => 0;

        public void Sync()
        {
            Syncing?.Invoke();
            if (FailsOnce)
            {
                FailsOnce = false;
                throw new IOException("Input/output error", 5);
            }
        }

        public void Write(long offset, ReadOnlySpan<byte> bytes) { }
        public void Dispose() { }
        public void Resize(long bytes) => throw new NotSupportedException();
        public void Reserve(long bytes) => throw new NotSupportedException();
        public int ReadSome(long offset, Span<byte> bytes) => throw new NotSupportedException();
        public void Read(long offset, Span<byte> bytes) => throw new NotSupportedException();
        public void Punch(long offset, long length) => throw new NotSupportedException();
        public bool TryNextData(long from, out long start, out long end) => throw new NotSupportedException();
        public IImageMemory MapImage() => throw new NotSupportedException();
        public StoredDigests MapDigests() => throw new NotSupportedException();
    }
}

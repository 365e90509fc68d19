using System.Collections.Concurrent;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using BfsSim;
using BfsSim.Mounts;
using BfsSim.Mounts.Kernel;

namespace BfsTests.Simulator;

/// <summary>
/// What other mounts cost a working one, with real replicas, leases and relays at round trips of 10 ms. Time is
/// virtual, so it counts waits and no CPU, and every run gives the same figures.
/// </summary>
public sealed class SharedSpeedTests(ITestOutputHelper output)
{
    private const long Millisecond = 1000, Second = 1000 * Millisecond;
    private const long Silence = DelegationWire.SilenceSeconds * Second;
    private const int Files = 792;

    private static readonly ConcurrentDictionary<int, (long Copy, long Remove)> s_alone = [];

    [Theory]
    [Trait("Category", "Slow")]
    [InlineData(22)]
    [InlineData(1)]
    public void Beside_a_writer_in_another_directory_a_mount_is_nearly_as_fast_as_alone(int directories) =>
        Compare(directories, 1.3, (mount, i) => SaveAsync(mount, $"b/{i}"));

    [Fact]
    public void A_mount_takes_at_most_twice_as_long_beside_a_lister_of_its_directory() =>
        Compare(22, 2, (mount, _) => mount.Kernel.Paths.ListAsync(mount.Kernel.NewThread(1), "a/tree"));

    /// <summary>So one listing a second at most halves its speed.</summary>
    [Fact]
    public void A_listing_of_all_its_files_costs_it_less_than_half_a_second()
    {
        (long Copy, long Remove) alone = Alone(1);
        (long Copy, long Remove) listed =
            CopyAndRemove(1, (mount, _) => mount.Kernel.Paths.ListAsync(mount.Kernel.NewThread(1), "a/tree/0"));
        Assert.InRange(Math.Max(listed.Copy - alone.Copy, listed.Remove - alone.Remove), 0, Second / 2);
    }

    /// <summary>The cache is cold, so the mount learns of the files only as it lists their directories.</summary>
    [Fact]
    [Trait("Category", "Slow")]
    public void Beside_an_idle_mount_an_older_tree_is_requested_ahead_of_its_removal()
    {
        long alone = RemoveOlderTree(mounts: 1), shared = RemoveOlderTree(mounts: 2);
        output.WriteLine($"microseconds alone {alone}, shared {shared}");
        Assert.InRange(shared, 1, 1.6 * alone);
    }

    [Fact]
    public void Removing_files_that_a_lister_has_recalled_waits_only_once() => Run(2, async cluster =>
    {
        MountNode mount = cluster.Mounts[0];
        await ForEachAsync(1, directory => MkdirAsync(mount, directory), file => SaveAsync(mount, file),
            _ => Task.CompletedTask);
        await ListAsync(cluster.Mounts[1], "a/tree/0");
        await cluster.Scheduler.SleepAsync(200 * Millisecond);
        int waits = 0;
        // The first files were created before the directory was held.
        for (int file = 100; file < 200; file++)
        {
            waits += await TimeAsync(cluster, () => RemoveAsync(mount, $"a/tree/0/{file}")) > 5 * Millisecond ? 1 : 0;
        }
        Assert.Equal(1, waits);
    });

    /// <summary>Once the kernel has the reply, another file can get that name.</summary>
    [Fact]
    public void A_removal_whose_caller_is_killed_while_it_waits_for_a_grant_is_dropped() => Run(2, async cluster =>
    {
        MountNode mount = cluster.Mounts[0];
        await ForEachAsync(1, directory => MkdirAsync(mount, directory), file => SaveAsync(mount, file),
            _ => Task.CompletedTask);
        await ListAsync(cluster.Mounts[1], "a/tree/0");
        await cluster.Scheduler.SleepAsync(200 * Millisecond);
        KernelThread killed = mount.Kernel.NewThread(2);
        Task<Outcome<ulong>> removal = mount.Kernel.Paths.RemoveAsync(killed, "a/tree/0/100");
        // After its lookup, and before the grant.
        await cluster.Scheduler.SleepAsync(15 * Millisecond);
        killed.Signal(kills: true);
        Assert.Equal(Errno.EINTR, (await removal).Error);
        await cluster.Scheduler.SleepAsync(Second);
        Assert.Contains("100", await ListAsync(cluster.Mounts[1], "a/tree/0"));
    });

    [Fact]
    public void A_grant_that_waits_for_a_dead_mount_delays_its_tree_once_and_no_other_directory() =>
        Run(3, async cluster =>
        {
            MountNode mount = cluster.Mounts[0];
            await MkdirAsync(mount, "d");
            await PrepareSlowGrantAsync(cluster);
            Task<long> first = TimeAsync(cluster, () => RemoveAsync(mount, "a/tree/0/100"));
            for (int i = 0; !first.IsCompleted; i++)
            {
                await cluster.Scheduler.SleepAsync(5 * Millisecond);
                Assert.InRange(await TimeAsync(cluster, () => SaveAsync(mount, $"d/{i}")), 0, 100 * Millisecond);
                Assert.InRange(await TimeAsync(cluster, () => SaveAsync(cluster.Mounts[1], $"b/{i}")), 0,
                    100 * Millisecond);
            }
            Assert.InRange(await first, 100 * Millisecond, 550 * Millisecond);
            Assert.InRange(await TimeAsync(cluster, () => RemoveAsync(mount, "a/tree/0/101")), 0, Millisecond);
        });

    [Fact]
    public void A_holder_that_dies_delays_nobody_in_other_directories() => Run(3, async cluster =>
    {
        MountNode worker = cluster.Mounts[0], dying = cluster.Mounts[1], waiter = cluster.Mounts[2];
        for (int i = 0; i < 20; i++)
        {
            await SaveAsync(worker, $"a/{i}");
            await SaveAsync(dying, $"b/{i}");
            await RemoveAsync(dying, $"b/{i}");
        }
        cluster.Network.CutOff(dying.Address);
        dying.Suspend();
        long died = cluster.Scheduler.NowMicros, longest = 0;
        for (Task waiting = ListAsync(waiter, "b"); !waiting.IsCompleted;)
        {
            longest = Math.Max(longest, await TimeAsync(cluster, async () =>
            {
                await SaveAsync(worker, "a/next");
                await RemoveAsync(worker, "a/next");
                await worker.Kernel.Paths.StatAsync(worker.Kernel.NewThread(1), $"no{cluster.Scheduler.NowMicros}");
            }));
            await cluster.Scheduler.SleepAsync(5 * Millisecond);
        }
        Assert.InRange(longest, 0, 100 * Millisecond);
        Assert.InRange(cluster.Scheduler.NowMicros - died, Silence, Silence + Second);
    });

    [Fact]
    public void A_removal_that_waits_for_a_dead_holder_delays_no_open_of_another_file() => Run(2, async cluster =>
    {
        MountNode worker = cluster.Mounts[0], dying = cluster.Mounts[1];
        await SaveAsync(worker, "a/file");
        await SaveAsync(dying, "b/old");
        await cluster.Scheduler.SleepAsync(3 * Second);
        // The kernel keeps this dentry, so the removal needs no lookup.
        await SucceedAsync(worker.Kernel.Paths.StatAsync(worker.Kernel.NewThread(1), "b/old"));
        for (int i = 0; i < 10; i++)
        {
            await SaveAsync(dying, $"b/{i}");
        }
        cluster.Network.CutOff(dying.Address);
        dying.Suspend();
        Task<long> removal = TimeAsync(cluster, () => RemoveAsync(worker, "b/old"));
        while (!removal.IsCompleted)
        {
            await cluster.Scheduler.SleepAsync(5 * Millisecond);
            Assert.InRange(await TimeAsync(cluster, () => SaveAsync(worker, "a/file")), 0, 100 * Millisecond);
        }
        Assert.InRange(await removal, Silence, Silence + Second);
    });

    [Fact]
    public void A_change_of_what_a_dead_mount_has_cached_delays_no_change_elsewhere() => Run(3, async cluster =>
    {
        MountNode writer = cluster.Mounts[0], dying = cluster.Mounts[1], worker = cluster.Mounts[2];
        await cluster.Scheduler.SleepAsync(12 * Second);
        await SaveAsync(worker, "c/first");
        await ListAsync(dying, "a");
        await cluster.Scheduler.SleepAsync(Second);
        await ListAsync(dying, "a");
        await SaveAsync(worker, "c/second");
        cluster.Network.CutOff(dying.Address);
        dying.Suspend();
        Task<long> withheld = TimeAsync(cluster, () => MkdirAsync(writer, "a/new"));
        for (int i = 0; !withheld.IsCompleted; i++)
        {
            await cluster.Scheduler.SleepAsync(5 * Millisecond);
            Assert.InRange(await TimeAsync(cluster, () => SaveAsync(worker, $"c/{i}")), 0, 100 * Millisecond);
        }
        Assert.InRange(await withheld, 300 * Millisecond, 550 * Millisecond);
    }, last: new MountOptions { Synchronous = true });

    /// <summary>The dead mount has cached more of the tree than a GRANT can name.</summary>
    [Fact]
    public void Removing_a_tree_that_a_dead_mount_has_listed_delays_no_change_elsewhere() => Run(3, async cluster =>
    {
        MountNode remover = cluster.Mounts[0], dying = cluster.Mounts[1], worker = cluster.Mounts[2];
        await MkdirAsync(remover, "a/tree");
        for (int i = 0; i < 100; i++)
        {
            await SaveAsync(remover, $"a/tree/{i}");
        }
        await ListAsync(dying, "a/tree");
        await cluster.Scheduler.SleepAsync(Second);
        await ListAsync(dying, "a/tree");
        await SaveAsync(worker, "c/first");
        await ListAsync(remover, "a/tree");
        cluster.Network.CutOff(dying.Address);
        dying.Suspend();
        Task<long> withheld = TimeAsync(cluster, () => RemoveAsync(remover, "a/tree/99"));
        for (int i = 0; !withheld.IsCompleted; i++)
        {
            await cluster.Scheduler.SleepAsync(5 * Millisecond);
            Assert.InRange(await TimeAsync(cluster, () => SaveAsync(worker, $"c/{i}")), 0, 100 * Millisecond);
        }
        Assert.InRange(await withheld, 300 * Millisecond, 550 * Millisecond);
    }, last: new MountOptions { Synchronous = true });

    /// <summary>No other mount has ever seen the source directory, so its change invalidates nothing.</summary>
    [Fact]
    public void A_move_from_a_new_directory_stays_invisible_while_its_target_is_cached() =>
        Run(3, async cluster =>
        {
            MountNode mover = cluster.Mounts[0], cutOff = cluster.Mounts[1], reader = cluster.Mounts[2];
            await cluster.Scheduler.SleepAsync(12 * Second);
            await ListAsync(cutOff, "b");
            for (int i = 0; i < 10; i++)
            {
                await SaveAsync(mover, $"a/{i}");
            }
            await MkdirAsync(mover, "a/new");
            await SaveAsync(mover, "a/new/file");
            await cluster.Scheduler.SleepAsync(100 * Millisecond);
            await ListAsync(cutOff, "b");
            cluster.Network.CutOff(cutOff.Address);
            Task<bool> withheld = SucceedAsync(
                mover.Kernel.Paths.RenameAsync(mover.Kernel.NewThread(1), "a/new/file", "b/file", exchanges: false));
            await cluster.Scheduler.SleepAsync(50 * Millisecond);
            Assert.False(withheld.IsCompleted);
            Assert.DoesNotContain("file", await ListAsync(reader, "a/new"));
            Task<List<string>> listed = ListAsync(cutOff, "b");
            await cluster.Scheduler.SleepAsync(50 * Millisecond);
            Assert.False(listed.IsCompleted, "the mount has served its old listing");
        });

    [Theory]
    [InlineData("sync")]
    [InlineData("strict")]
    [InlineData("soft")]
    [InlineData("entry_timeout=0")]
    public void An_ordinary_removal_leaves_no_orphan_to_release(string options)
    {
        Assert.True(MountOptions.TryParse(options, out MountOptions last, out _));
        Run(2, async cluster =>
        {
            MountNode other = cluster.Mounts[0], mount = cluster.Mounts[1];
            foreach (string name in (string[])["unseen", "listed", "moved", "replaced"])
            {
                await SaveAsync(other, $"a/{name}");
            }
            await RemoveAsync(mount, "a/unseen");
            await ListAsync(mount, "a");
            // The mount's own dentries are invalid from here on.
            await SaveAsync(other, "a/later");
            await RemoveAsync(mount, "a/listed");
            await SucceedAsync(
                mount.Kernel.Paths.RenameAsync(mount.Kernel.NewThread(1), "a/moved", "a/replaced", exchanges: false));
            await SucceedAsync(
                mount.Kernel.Paths.RenameAsync(mount.Kernel.NewThread(1), "a/later", "a/replaced", exchanges: true));
            await RemoveAsync(mount, "a/replaced");
            await RemoveAsync(mount, "a/later");
            await cluster.Scheduler.SleepAsync(100 * Millisecond);
            Assert.Equal(0, mount.Invoker.Tally[$"operation {FileOp.ReleaseOrphan}"]);
        }, last);
    }

    [Fact]
    public void After_a_snapshot_no_mount_serves_what_is_older_than_it() => Run(3, async cluster =>
    {
        MountNode writer = cluster.Mounts[0], cutOff = cluster.Mounts[1], taker = cluster.Mounts[2];
        // The first snapshot changes the root.
        Assert.Equal(Errno.Ok, await taker.TakeSnapshotAsync("first"));
        await cluster.Scheduler.SleepAsync(12 * Second);
        await ListAsync(cutOff, "a");
        await cluster.Scheduler.SleepAsync(Second);
        await ListAsync(cutOff, "a");
        KernelThread thread = taker.Kernel.NewThread(1);
        KernelFile later = await SucceedAsync(
            taker.Kernel.Paths.OpenAsync(thread, "c/later", OpenFlags.ReadWrite | OpenFlags.Create));
        cluster.Network.CutOff(cutOff.Address);
        Task<ulong> withheld = MkdirAsync(writer, "a/new");
        await cluster.Scheduler.SleepAsync(100 * Millisecond);
        Assert.False(withheld.IsCompleted);
        Assert.Equal(Errno.Ok, await taker.TakeSnapshotAsync("s"));
        Assert.Equal(Errno.Ok, await taker.Kernel.Files.WriteAsync(thread, later, 0, new byte[1]));
        Assert.Equal(Errno.Ok, await taker.Kernel.Files.CloseAsync(thread, later));
        Task<List<string>> listed = ListAsync(cutOff, "a");
        await cluster.Scheduler.SleepAsync(50 * Millisecond);
        Assert.False(listed.IsCompleted, "the mount has served its old listing");
        Assert.Contains("new", await ListAsync(taker, ".snapshots/s/a"));
    });

    [Fact]
    public void Mounts_that_share_a_directory_do_not_recall_it_back_and_forth() => Run(2, async cluster =>
    {
        Task[] writers = [.. cluster.Mounts.Select(async mount =>
        {
            for (int i = 0; i < 100; i++)
            {
                await SaveAsync(mount, $"a/{mount.Index}-{i}");
            }
        })];
        Array.ForEach(writers, cluster.Scheduler.Spawn);
        while (!writers.All(writer => writer.IsCompleted))
        {
            await cluster.Scheduler.SleepAsync(10 * Millisecond);
        }
        Assert.InRange(cluster.Mounts.Sum(mount => mount.Invoker.Tally["returns of some inodes"]), 0, 4);
    });

    /// <summary>Lookup, Create, Write and Remove: a round trip for the read, and 2.5 for each change.</summary>
    [Fact]
    public void Mounts_that_share_a_directory_wait_for_no_invalidations_and_keep_their_other_delegations() =>
        Run(2, async cluster =>
        {
            MountNode first = cluster.Mounts[0];
            int files = 0;
            bool ends = false;
            await MkdirAsync(first, "common");
            Array.ForEach([.. cluster.Mounts], mount => cluster.Scheduler.Spawn(ChurnAsync(mount)));
            await cluster.Scheduler.SleepAsync(Second);
            (int before, long breaks) = (files, first.Invoker.Client.Lease.Breaks);
            await cluster.Scheduler.SleepAsync(6 * Second);
            long each = 2 * 6 * Second / (files - before);
            await SaveTenAsync("a/first");
            long own = await TimeAsync(cluster, () => SaveTenAsync("a/second"));
            output.WriteLine($"microseconds for a common file {each}, for ten of its own {own}");
            Assert.Equal(breaks, first.Invoker.Client.Lease.Breaks);
            Assert.InRange(each, 1, 90 * Millisecond);
            Assert.InRange(own, 0, 20 * Millisecond);

            ends = true;
            await cluster.Scheduler.SleepAsync(3 * Second);
            await SaveTenAsync("common/first");
            Assert.InRange(await TimeAsync(cluster, () => SaveTenAsync("common/second")), 0, 20 * Millisecond);

            async Task ChurnAsync(MountNode mount)
            {
                for (; !ends; files++)
                {
                    string path = $"common/{mount.Index}-{files}";
                    await SaveAsync(mount, path);
                    await RemoveAsync(mount, path);
                }
            }

            async Task SaveTenAsync(string prefix)
            {
                for (int i = 0; i < 10; i++)
                {
                    await SaveAsync(first, $"{prefix}{i}");
                }
            }
        });

    /// <summary>Every open below a waived directory would have to look its path up again.</summary>
    [Fact]
    public void A_directory_that_another_mount_changes_once_a_second_stays_cached() => Run(2, async cluster =>
    {
        MountNode mount = cluster.Mounts[0];
        cluster.Scheduler.Spawn(EverySecondAsync(cluster, i => SaveAsync(cluster.Mounts[1], $"x{i}")));
        for (long end = cluster.Scheduler.NowMicros + (8 * Second); cluster.Scheduler.NowMicros < end;)
        {
            await SaveAsync(mount, "a/f");
            await RemoveAsync(mount, "a/f");
            await cluster.Scheduler.SleepAsync(10 * Millisecond);
        }
        Assert.Equal((0, 0), (mount.Invoker.Client.Lease.WaiversEnded, mount.Invoker.Client.Lease.Breaks));
    });

    /// <summary>It gets the inode numbers that the other had cached, and frees the files that were retained.</summary>
    [Theory]
    [InlineData(0, 1)]
    [InlineData(12, 31)]
    [Trait("Category", "Slow")]
    public void A_mount_without_a_delegation_invalidates_nothing_in_one_that_works_elsewhere(int age, int pause) =>
        Run(2, async cluster =>
        {
            (MountNode holder, MountNode waiter) = (cluster.Mounts[0], cluster.Mounts[1]);
            await ForEachAsync(1, directory => MkdirAsync(holder, directory), file => SaveAsync(holder, file),
                _ => Task.CompletedTask);
            await PauseAsync(age);
            await ForEachAsync(1, directory => ListAsync(holder, directory), file => RemoveAsync(holder, file),
                directory => RemoveAsync(holder, directory));
            await PauseAsync(pause);
            long stamp = holder.Invoker.TakeStamp();
            for (int i = 0; i < 50; i++)
            {
                await SaveAsync(waiter, $"b/{i}");
            }
            Assert.Equal((stamp, 0), (holder.Invoker.TakeStamp(), holder.Invoker.Client.Lease.Breaks));

            async Task PauseAsync(int seconds)
            {
                for (int i = 0; i < seconds; i++)
                {
                    // Both keep their leases, and the other one may have files open.
                    holder.Invoker.TakeStamp();
                    await SaveAsync(waiter, "b/open");
                    await cluster.Scheduler.SleepAsync(Second);
                }
            }
        }, last: new MountOptions { Synchronous = true });

    /// <param name="everySecond">What the second mount does.</param>
    private void Compare(int directories, double factor, Func<MountNode, int, Task> everySecond)
    {
        (long Copy, long Remove) alone = Alone(directories);
        (long Copy, long Remove) shared = CopyAndRemove(directories, everySecond);
        output.WriteLine($"microseconds alone {alone}, shared {shared}");
        Assert.InRange(shared.Copy, 1, factor * alone.Copy);
        Assert.InRange(shared.Remove, 1, factor * alone.Remove);
    }

    /// <summary>
    /// The second mount recalls the first one's files. The third caches one of them and dies, so their next grant waits
    /// for its lease.
    /// </summary>
    private static async Task PrepareSlowGrantAsync(MountCluster cluster)
    {
        (MountNode mount, MountNode dying) = (cluster.Mounts[0], cluster.Mounts[2]);
        await ForEachAsync(1, directory => MkdirAsync(mount, directory), file => SaveAsync(mount, file),
            _ => Task.CompletedTask);
        await SucceedAsync(mount.Kernel.Paths.LinkAsync(mount.Kernel.NewThread(1), "a/tree/0/200", "c/link"));
        await ListAsync(cluster.Mounts[1], "a/tree/0");
        await SucceedAsync(dying.Kernel.Paths.StatAsync(dying.Kernel.NewThread(1), "c/link"));
        // It may have prefetched the others' directories.
        await SaveAsync(cluster.Mounts[1], "b/last");
        await SaveAsync(mount, "a/last");
        await cluster.Scheduler.SleepAsync(200 * Millisecond);
        await SucceedAsync(mount.Kernel.Paths.StatAsync(mount.Kernel.NewThread(1), "a/tree/0/200"));
        cluster.Network.CutOff(dying.Address);
        dying.Suspend();
    }

    private static long RemoveOlderTree(int mounts)
    {
        long micros = 0;
        Run(mounts, async cluster =>
        {
            MountNode mount = cluster.Mounts[0];
            await WalkAsync("a/tree", 0, directory => MkdirAsync(mount, directory), file => SaveAsync(mount, file),
                _ => Task.CompletedTask);
            // Longer than an unused lease is renewed.
            await cluster.Scheduler.SleepAsync(40 * Second);
            micros = await TimeAsync(cluster, () => WalkAsync("a/tree", 0, directory => ListAsync(mount, directory),
                file => RemoveAsync(mount, file), directory => RemoveAsync(mount, directory)));
        });
        return micros;

        // 16 directories of 4, each with 8 files. A tree that exists is walked in the order of its listings.
        static async Task WalkAsync(string path, int level, Func<string, Task> enter, Func<string, Task> onFile,
            Func<string, Task> leave)
        {
            Task entered = enter(path);
            await entered;
            foreach (string name in entered is Task<List<string>> listing ? (await listing).Where(n => n[0] != '.')
                : Enumerable.Range(0, ((int[])[16, 4, 8])[level]).Select(i => $"{i}"))
            {
                await (level == 2 ? onFile($"{path}/{name}")
                    : WalkAsync($"{path}/{name}", level + 1, enter, onFile, leave));
            }
            await leave(path);
        }
    }

    private static (long Copy, long Remove) Alone(int directories) =>
        s_alone.GetOrAdd(directories, _ => CopyAndRemove(directories, null));

    private static (long Copy, long Remove) CopyAndRemove(int directories, Func<MountNode, int, Task>? everySecond)
    {
        (long copy, long remove) = (0, 0);
        Run(everySecond is null ? 1 : 2, async cluster =>
        {
            MountNode mount = cluster.Mounts[0];
            long begun = cluster.Scheduler.NowMicros;
            if (everySecond is not null)
            {
                cluster.Scheduler.Spawn(EverySecondAsync(cluster, i => everySecond(cluster.Mounts[1], i)));
            }
            // Each begins shortly before the other mount's next step.
            await cluster.Scheduler.SleepAsync(800 * Millisecond);
            copy = await TimeAsync(cluster, () => ForEachAsync(directories,
                directory => MkdirAsync(mount, directory), file => SaveAsync(mount, file), _ => Task.CompletedTask));
            // Later than an idle delegation ends.
            await cluster.Scheduler.SleepAsync(begun + (15_900 * Millisecond) - cluster.Scheduler.NowMicros);
            remove = await TimeAsync(cluster, () => ForEachAsync(directories, directory => ListAsync(mount, directory),
                file => RemoveAsync(mount, file), directory => RemoveAsync(mount, directory)));
        });
        return (copy, remove);
    }

    private static async Task ForEachAsync(int directories, Func<string, Task> enter, Func<string, Task> onFile,
        Func<string, Task> leave)
    {
        await enter("a/tree");
        for (int directory = 0; directory < directories; directory++)
        {
            await enter($"a/tree/{directory}");
            for (int file = 0; file < Files / directories; file++)
            {
                await onFile($"a/tree/{directory}/{file}");
            }
            await leave($"a/tree/{directory}");
        }
        await leave("a/tree");
    }

    /// <summary>Begins with a directory for each mount: a, b and so on.</summary>
    /// <param name="last">The options of the last mount; null for the defaults.</param>
    private static void Run(int mounts, Func<MountCluster, Task> work, MountOptions? last = null)
    {
        SimRandom random = new(1);
        SimOptions options = MountScenario.DrawCluster(random, mounts) with
        {
            SlotsPerClient = 16,
            TentativeExecution = true,
            PiggybackCommits = true,
            LossPerMille = 0,
            DuplicationPerMille = 0,
            StragglersPerMille = 0,
            ShortestDelayMicros = 5000,
            DelaySpreadMicros = 20,
        };
        using MountCluster cluster = new(options, 256 << 20,
            [.. Enumerable.Repeat(new MountOptions(), mounts - 1), last ?? new MountOptions()],
            stallsPerMille: 0, new EventQueue(), random);
        cluster.Run(async () =>
        {
            foreach (MountNode mount in cluster.Mounts)
            {
                await MkdirAsync(mount, $"{(char)('a' + mount.Index)}");
            }
            await work(cluster);
        });
    }

    private static async Task<long> TimeAsync(MountCluster cluster, Func<Task> work)
    {
        long begun = cluster.Scheduler.NowMicros;
        await work();
        return cluster.Scheduler.NowMicros - begun;
    }

    private static async Task EverySecondAsync(MountCluster cluster, Func<int, Task> work)
    {
        for (int i = 0; ; i++)
        {
            await cluster.Scheduler.SleepAsync(Math.Max(0, Second - await TimeAsync(cluster, () => work(i))));
        }
    }

    private static async Task SaveAsync(MountNode mount, string path)
    {
        KernelThread thread = mount.Kernel.NewThread(1);
        KernelFile file = await SucceedAsync(
            mount.Kernel.Paths.OpenAsync(thread, path, OpenFlags.ReadWrite | OpenFlags.Create));
        Assert.Equal(Errno.Ok, await mount.Kernel.Files.WriteAsync(thread, file, 0, new byte[500]));
        Assert.Equal(Errno.Ok, await mount.Kernel.Files.CloseAsync(thread, file));
    }

    private static Task<ulong> MkdirAsync(MountNode mount, string path) =>
        SucceedAsync(mount.Kernel.Paths.MkdirAsync(mount.Kernel.NewThread(1), path));

    private static Task<ulong> RemoveAsync(MountNode mount, string path) =>
        SucceedAsync(mount.Kernel.Paths.RemoveAsync(mount.Kernel.NewThread(1), path));

    private static Task<List<string>> ListAsync(MountNode mount, string path) =>
        SucceedAsync(mount.Kernel.Paths.ListAsync(mount.Kernel.NewThread(1), path));

    private static async Task<T> SucceedAsync<T>(Task<Outcome<T>> call)
    {
        Outcome<T> outcome = await call;
        Assert.Equal(Errno.Ok, outcome.Error);
        return outcome.Value;
    }
}

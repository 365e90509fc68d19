using System.Text.Json.Nodes;
using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>Spoils a directory that nothing else uses, and has "bfs snapshot restore" bring it back.</summary>
internal sealed class Reversion(Run run, Clients clients, Snapshots snapshots)
{
    private const string Name = "reverted";
    private const string Tree = $"{Name}/tree";

    /// <summary>Longer than the kernel caches attributes and names.</summary>
    private const int CacheMillis = 1200;

    private const string Make = """
        rm -rf "$0"
        mkdir -p "$0"/{a/deep,a/inner,b,empty}
        cd "$0"
        for i in $(seq 30); do head -c $((RANDOM % 20000)) /dev/urandom >a/file$i; done
        head -c 2000000 /dev/urandom >b/large
        head -c 5000 /dev/urandom | dd of=b/sparse bs=4096 seek=300 status=none
        echo deep | tee a/deep/file >a/inner/file
        ln a/file1 b/link
        ln -s ../a/file2 b/symlink
        chmod 600 a/file3
        """;

    private const string Copy = $"rm -rf {Name}; mkdir {Name}; cp -a \"$1\" $0";

    /// <summary>Each step can be repeated.</summary>
    private const string Spoil = """
        cd $0
        head -c 300000 /dev/urandom | dd of=b/large bs=4096 seek=100 conv=notrunc status=none
        rm -rf a/file1? a/deep b/link
        mkdir -p moved
        for name in a/file2? a/inner; do [ ! -e $name ] || mv $name moved; done
        echo ransom | tee a/file1 a/file4 a/deep b/link b/sparse empty/note >/dev/null
        ln -sfn elsewhere b/symlink
        chmod 444 a/file3
        cd ../..
        """;

    private const string Remove = "rm -rf $0";

    /// <summary>Of a new file: an older one may have an error to report from an earlier power failure.</summary>
    private const string Sync = $"\nsync $(mktemp -p {Name})";

    /// <summary>It has a key of its own, because its command runs beside the keeper's.</summary>
    private Machine Restorer => field ??= clients.EnrollSpare("restorer").Machine;

    /// <summary>The restore runs beside the episode's later faults, which may interrupt it.</summary>
    public ActiveFault? Revert(int variant)
    {
        if (!snapshots.HasRoom)
        {
            return null;
        }
        string original = run.PathOf(Name);
        Command.Must("bash", "-ec", Make, original);
        Mount author = clients.Founder(variant), vandal = clients.Founder(variant / 2);
        author.Insist("revert", Copy + Sync, Tree, original);
        string snapshot = snapshots.TakeUnchecked(author);
        bool removes = variant / 4 % 3 == 0;
        run.Sleep(vandal == author ? 0 : CacheMillis);
        vandal.Insist("revert", (removes ? Remove : Spoil) + Sync, Tree);
        Machine restorer = PrepareRestorer(author);
        Task<(Outcome Outcome, JsonNode? Json)> restore = Task.Factory.StartNew(
            () => restorer.Json("snapshot restore", snapshot, Tree), TaskCreationOptions.LongRunning);
        return new ActiveFault($"{(removes ? "removed" : "spoiled")} a directory, and began to restore {snapshot}",
            Check: () =>
            {
                run.Await("bfs snapshot restore", () => restore.IsCompleted ? null : "it still runs");
                (Outcome outcome, JsonNode? result) = restore.GetAwaiter().GetResult();
                if ((string?)result?["error"] is not (null or "ENOSPC"))
                {
                    throw new SoakFailure($"no fault allows a restore to end so: {outcome.Output}");
                }
                if (outcome.Failed)
                {
                    run.Say($"  repeating the restore: {outcome.Output.Split('\n')[^1]}");
                    result = PrepareRestorer(author).InsistOnJson("snapshot restore", snapshot, Tree);
                }
                Verify(original, result!);
            });
    }

    private Machine PrepareRestorer(Mount author)
    {
        if (run.Options.IsEncrypted)
        {
            // Only a mount can encrypt the path.
            return author.Client.Machine;
        }
        // It may have missed several replacements. The keeper follows them after each episode.
        snapshots.Keeper.Machine.Give(Restorer, "cluster.json", "members");
        return Restorer;
    }

    private void Verify(string original, JsonNode result)
    {
        if ((string?)result["state"] != "done")
        {
            throw new SoakFailure($"bfs snapshot restore has succeeded with {result.ToJsonString()}");
        }
        string[] expected = Listing.Of(run, original);
        run.Sleep(CacheMillis);
        foreach (Mount mount in clients.Founders)
        {
            string tree = Path.Combine(mount.Client.MountPoint, Tree);
            AwaitMovedDirectory(Path.Combine(tree, "a/inner"));
            Listing.Compare(run, tree, expected, "what was restored");
        }
    }

    /// <summary>Linux moves its dentry only while no program of the mount renames between directories.</summary>
    private void AwaitMovedDirectory(string path) => run.Retry("the kernel's move of a directory", () =>
        Command.Run("env", "LC_ALL=C", "stat", path).Output is var said
        && said.Contains("Stale file handle", StringComparison.Ordinal) ? said : null);
}

using System.Diagnostics;
using BfsDrive.Protocol;

namespace BfsBench;

/// <summary>Takes many snapshots of files that keep changing, reads them, and deletes them. Then it restores.</summary>
internal sealed class SnapshotHistory(SnapshotSizes sizes, Results results, Action<string> onDone, BfsMount drive)
{
    private const string Small = "small", Large = "large";
    private const int BlockBytes = 4096;
    private const int FilesPerDirectory = 100;

    /// <summary>Between two snapshots, at random places of the small files, and as many of the large one.</summary>
    private const int ChangedBlocks = 20;

    /// <summary>A command for each would take minutes.</summary>
    private const int DeletedAtOnce = 10;

    private readonly Random _random = new(1);
    private readonly string _root = drive.Start();

    public static int StepsOf(SnapshotSizes sizes) => 1 + (3 * sizes.Snapshots) + (2 * sizes.Runs);

    public static void Run(SnapshotSizes sizes, Results results, Action<string> onDone)
    {
        using BfsMount drive = SnapshotBenchmark.NewDrive();
        new SnapshotHistory(sizes, results, onDone, drive).Run();
    }

    private static string NameOf(int snapshot) => $"s{snapshot}";

    private static string DirectoryOf(int file) => $"d{file / FilesPerDirectory}";

    private static double Seconds(Action work)
    {
        long start = Stopwatch.GetTimestamp();
        work();
        return Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    private void Run()
    {
        MakeFiles();
        var writer = new SteadyWriter(_root);
        onDone("made the files");
        // The first overwrite of a chunk's block takes pages, which must not count as held by the snapshots.
        drive.WhileUnmounted(() => ChangeFiles(withSnapshots: false));
        long before = UsedBytes();
        drive.WhileUnmounted(() => ChangeFiles(withSnapshots: true));
        long held = UsedBytes() - before;
        for (int run = 0; run < sizes.Runs; run++)
        {
            Read(run, Small, "files/s", sizes.SmallFiles);
            Read(run, Large, "MB/s", sizes.LargeBytes / 1e6);
            onDone("reading");
        }
        DeleteAll(writer);
        drive.Remount();
        long left = UsedBytes() - before;
        results.AddFigure("delete-held", "MB", held / 1e6);
        results.AddFigure("delete-returned", "%", 100.0 * (held - left) / held);
        if (left != 0)
        {
            results.Failed($"without snapshots again, the drive uses {left} bytes more than before");
        }
        drive.Bfs("snapshot", "create", NameOf(0));
        for (int run = 0; run < sizes.Runs; run++)
        {
            Restore(run, Small, "files/s", sizes.SmallFiles);
            Restore(run, Large, "MB/s", sizes.LargeBytes / 1e6);
            onDone("restoring");
        }
    }

    private long UsedBytes()
    {
        var info = new DriveInfo(_root);
        return info.TotalSize - info.TotalFreeSpace;
    }

    private byte[] RandomBytes(int count)
    {
        byte[] bytes = new byte[count];
        _random.NextBytes(bytes);
        return bytes;
    }

    private void MakeFiles()
    {
        for (int i = 0; i < sizes.SmallFiles; i++)
        {
            string directory = Directory.CreateDirectory(Path.Combine(_root, Small, DirectoryOf(i))).FullName;
            File.WriteAllBytes(Path.Combine(directory, FileTree.NameOf(i)), RandomBytes(SnapshotSizes.SmallBytes));
        }
        File.WriteAllBytes(Path.Combine(Directory.CreateDirectory(Path.Combine(_root, Large)).FullName, Large),
            RandomBytes(sizes.LargeBytes));
    }

    /// <summary>Each call overwrites the same blocks.</summary>
    private void ChangeFiles(bool withSnapshots)
    {
        var places = new Random(2);
        using var client = new DriveClient(drive.Home);
        FileHandle small = client.Lookup(FileHandle.Root, Small);
        FileHandle large = client.Lookup(client.Lookup(FileHandle.Root, Large), Large);
        FileHandle[] files = [.. Enumerable.Range(0, sizes.SmallFiles).Chunk(FilesPerDirectory).SelectMany(numbers =>
        {
            FileHandle directory = client.Lookup(small, DirectoryOf(numbers[0]));
            return numbers.Select(i => client.Lookup(directory, FileTree.NameOf(i)));
        })];
        for (int snapshot = 0; snapshot < sizes.Snapshots; snapshot++)
        {
            if (withSnapshots)
            {
                client.CreateSnapshot(NameOf(snapshot));
            }
            for (int i = 0; i < ChangedBlocks; i++)
            {
                Change(files[places.Next(files.Length)], SnapshotSizes.SmallBytes);
                Change(large, sizes.LargeBytes);
            }
            onDone(withSnapshots ? "taking snapshots" : "changing the files");
        }

        void Change(FileHandle file, int bytes) =>
            client.Write(file, (long)places.Next(bytes / BlockBytes) * BlockBytes, RandomBytes(BlockBytes));
    }

    /// <summary>Each time on a new mount, which has nothing cached.</summary>
    private void Read(int run, string tree, string unit, double amount)
    {
        Dictionary<string, string> roots = new()
        {
            ["live"] = _root,
            ["middle"] = Path.Combine(_root, ".snapshots", NameOf(sizes.Snapshots / 2)),
            ["oldest"] = Path.Combine(_root, ".snapshots", NameOf(0)),
        };
        Dictionary<string, double> seconds = SnapshotBenchmark.ByTurns(run, roots.Keys, which =>
        {
            drive.Remount();
            // Not straight to /dev/null, where tar would read no content.
            return Seconds(() => ChildProgram.Run("bash", "-o", "pipefail", "-c",
                "tar -c -b 256 -C \"$0\" . | cat >/dev/null", Path.Combine(roots[which], tree)));
        });
        foreach (string which in roots.Keys)
        {
            results.AddFigure($"read-{tree}-{which}", unit, amount / seconds[which]);
        }
        results.AddFigure($"read-{tree}-middle-ratio", "times", seconds["middle"] / seconds["live"]);
        results.AddFigure($"read-{tree}-oldest-ratio", "times", seconds["oldest"] / seconds["live"]);
    }

    private void DeleteAll(SteadyWriter writer)
    {
        string[] names = [.. Enumerable.Range(0, sizes.Snapshots).Select(NameOf)];
        _random.Shuffle(names);
        // The first turn warms the new mount up.
        _ = writer.LongestMillis(() => drive.Bfs("snapshot", "list"));
        results.AddFigure("delete-wait-before", "ms", writer.LongestMillis(() =>
        {
            for (int i = 0; i < sizes.Runs; i++)
            {
                drive.Bfs("snapshot", "list");
            }
        }));
        results.AddFigure("delete-wait", "ms", writer.LongestMillis(() =>
        {
            foreach (string[] some in names.Chunk(DeletedAtOnce))
            {
                drive.Bfs(["snapshot", "delete", .. some]);
                Array.ForEach(some, _ => onDone("deleting"));
            }
        }));
    }

    /// <summary>Brings back a removed tree: by the command, and by copying it through the mount.</summary>
    private void Restore(int run, string tree, string unit, double amount)
    {
        string path = Path.Combine(_root, tree), source = Path.Combine(_root, ".snapshots", NameOf(0), tree);
        Dictionary<bool, double> seconds = SnapshotBenchmark.ByTurns(run, [true, false], byCommand =>
        {
            ChildProgram.Run("sh", "-ec", "rm -r \"$0\"; sync \"$1\"", path, _root);
            drive.Remount();
            return byCommand ? Seconds(() => drive.Bfs("snapshot", "restore", NameOf(0), path))
                : Seconds(() => ChildProgram.Run("sh", "-ec", "cp -a \"$0\" \"$1\"; sync \"$1\"", source, path));
        });
        results.AddFigure($"restore-{tree}", unit, amount / seconds[true]);
        results.AddFigure($"restore-{tree}-by-cp", unit, amount / seconds[false]);
        results.AddFigure($"restore-{tree}-ratio", "times", seconds[true] / seconds[false]);
    }
}

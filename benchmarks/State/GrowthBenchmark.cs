using System.Diagnostics;
using System.Globalization;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsBench;

/// <summary>
/// Measures whether operations slow down as the state, a directory, the number of files or the number of clients grows.
/// The first three are measured on the file service in this process, with its checkpoints. Files and clients are also
/// measured end to end, at the busiest of four replicas. The cost should be constant for a fixed working set; with
/// everything in use, CPU cache misses show too.
/// </summary>
internal static class GrowthBenchmark
{
    private const int FileBytes = FileTree.FullFileBytes;
    private const int BlockBytes = 4096;
    private const int ActiveClients = 10;
    private const int Replicas = 4;

    /// <summary>The size of the working set, in names or blocks.</summary>
    private const int PlacesInUse = 100;

    public static void Run(BenchmarkSettings settings, Results results)
    {
        bool quick = settings.Quick;
        int runs = settings.Runs ?? (quick ? 5 : 9);
        int[] megabytes = Fitting("growth-state", quick
            ? [10, 100, 1000] : [10, 100, 1000, 10_000], FreeMemoryMegabytes(), "memory", results);
        int[] megabytesOfEach = Fitting("growth-operation-state", quick ? [10, 1000] : [10, 100, 1000, 10_000],
            FreeDiskMegabytes() / Replicas, $"space for each replica in {Path.GetTempPath()}", results);
        int[] counts = quick ? [100, 1000, 10_000, 100_000] : [100, 1000, 10_000, 100_000, 1_000_000];
        int[] countsOfCluster = quick ? [counts[0], counts[^1]] : counts;
        int[] clients = quick ? [10, 100] : [10, 50, 200, 1000];
        var operations = new Operations(quick ? 20_000 : 50_000, counts[^1], runs, results);
        Output.WithProgress("growth", megabytes.Length + megabytesOfEach.Length + (2 * counts.Length)
            + countsOfCluster.Length + clients.Length, onDone =>
        {
            Array.ForEach(megabytes, size => Step(() => operations.OnState(size), onDone, "state"));
            Array.ForEach(counts, count => Step(() => operations.InDirectory(count), onDone, "directory"));
            Array.ForEach(counts, count => Step(() => operations.AmongFiles(count), onDone, "files"));
            InTurn(countsOfCluster, count => WithFiles(count, quick), runs, results, () =>
                onDone("files of a cluster"));
            InTurn(megabytesOfEach, size => WithData(size, quick), runs, results, () => onDone("state of a cluster"));
            InTurn(clients, count => WithClients(count, quick), runs, results, () => onDone("clients"));
        });
        foreach (string what in new[] { "state", "state-all-in-use", "directory", "directory-all-in-use", "files",
            "files-all-in-use", "operation-files", "operation-state", "clients" })
        {
            AddRatio(what, results);
        }
    }

    private static void Step(Action measure, Action<string> onDone, string what)
    {
        measure();
        onDone(what);
    }

    /// <summary>The sizes that fit on the disk.</summary>
    private static int[] Fitting(string name, int[] megabytes, long free, string ofWhat, Results results)
    {
        bool Fits(int size) => size * 1.3 <= free;
        foreach (int size in megabytes.Where(m => !Fits(m)))
        {
            string note = $"{name}-{size} was left out: there are {free} MB of free {ofWhat}";
            Output.Warn(note);
            results.Note(note);
        }
        return [.. megabytes.Where(Fits)];
    }

    private static long FreeMemoryMegabytes()
    {
        string line = File.ReadLines("/proc/meminfo")
            .First(l => l.StartsWith("MemAvailable", StringComparison.Ordinal));
        return long.Parse(line.Split(' ', StringSplitOptions.RemoveEmptyEntries)[1],
            CultureInfo.InvariantCulture) / 1024;
    }

    private static long FreeDiskMegabytes() => new DriveInfo(Path.GetTempPath()).AvailableFreeSpace >> 20;

    private static void AddRatio(string what, Results results)
    {
        Figure[] figures =
            [.. results.Figures().Where(f => f.Benchmark.StartsWith($"growth-{what}-", StringComparison.Ordinal)
            && char.IsDigit(f.Benchmark[$"growth-{what}-".Length]))];
        if (figures.Length > 1)
        {
            results.Add($"growth-ratio-{what}", SystemNames.Bfs, "times", figures[^1].Value / figures[0].Value);
        }
    }

    /// <summary>A few clients are active, and the number of idle ones varies.</summary>
    private static GrownCluster WithClients(int clients, bool quick) =>
        new($"growth-clients-{clients}", new BenchCluster(ClusterMode.Bft, clients),
            [(new NullOperation(0, 0, false).Bytes, false)], quick);

    /// <summary>A few clients look up and touch a small working set of files.</summary>
    private static GrownCluster WithFiles(int files, bool quick) =>
        new($"growth-operation-files-{files}", WithContent(new Growth(files)), OperationsOn(files, new Random(1)),
            quick);

    /// <summary>A few clients read and write a small working set of 4 KB blocks.</summary>
    private static GrownCluster WithData(int megabytes, bool quick) =>
        new($"growth-operation-state-{megabytes}", WithContent(new Growth(0, megabytes)),
            OperationsOnData(megabytes, new Random(1)), quick);

    private static BenchCluster WithContent(Growth content) => new(ClusterMode.Bft, ActiveClients, content: content);

    /// <summary>
    /// Four replicas with one size of what grows, and clients at work. Those that are compared take turns.
    /// </summary>
    private sealed class GrownCluster : IDisposable
    {
        private readonly string _name;
        private readonly BenchCluster _cluster;
        private readonly Load _load;
        private readonly (byte[] Operation, bool ReadOnly)[] _operations;
        private readonly Random _random = new(1);
        private readonly TimeSpan _measured;

        public GrownCluster(string name, BenchCluster cluster, (byte[] Operation, bool ReadOnly)[] operations,
            bool quick)
        {
            (_name, _cluster, _operations) = (name, cluster, operations);
            _measured = TimeSpan.FromSeconds(quick ? 0.5 : 2);
            _load = new Load(cluster, ActiveClients);
        }

        public void WarmUp() => Run(_measured * 5);

        public void Measure(Results results) =>
            results.Add(_name, SystemNames.Bfs, "us/operation", Run(_measured / 5).BusiestServerCpuMicros);

        public void Dispose()
        {
            _load.Dispose();
            _cluster.Dispose();
        }

        private LoadResult Run(TimeSpan warmUp) =>
            _load.Run(() => _operations[_random.Next(_operations.Length)], warmUp, _measured);
    }

    /// <summary>Interleaves all sizes, so that drift of the machine's speed is not mistaken for growth.</summary>
    private static void InTurn(int[] sizes, Func<int, GrownCluster> make, int runs, Results results, Action onDone)
    {
        var clusters = new List<GrownCluster>();
        try
        {
            foreach (int size in sizes)
            {
                clusters.Add(make(size));
                clusters[^1].WarmUp();
                onDone();
            }
            for (int run = 0; run < runs; run++)
            {
                clusters.ForEach(c => c.Measure(results));
            }
        }
        finally
        {
            clusters.ForEach(c => c.Dispose());
        }
    }

    private static (byte[] Operation, bool ReadOnly)[] OperationsOnData(int megabytes, Random random)
    {
        using var volume = new LocalVolume(FileTree.DataDriveBytes(megabytes));
        // Only their handles are wanted, which do not depend on what is in them.
        FileHandle[] files = FileTree.MakeData(volume, megabytes, full: false);
        byte[] block = new byte[BlockBytes];
        var operations = new List<(byte[], bool)>();
        for (int i = 0; i < PlacesInUse; i++)
        {
            FileHandle file = files[random.Next(files.Length)];
            long offset = random.Next(FileBytes / BlockBytes) * (long)BlockBytes;
            random.NextBytes(block);
            operations.Add((volume.ReadOperation(file, offset, BlockBytes), true));
            operations.Add((volume.WriteOperation(file, offset, block), false));
        }
        return [.. operations];
    }

    private static (byte[] Operation, bool ReadOnly)[] OperationsOn(int files, Random random)
    {
        using var volume = new LocalVolume(FileTree.DriveBytes(files));
        FileHandle[] directories = FileTree.Make(volume, files);
        var operations = new List<(byte[], bool)>();
        for (int i = 0; i < PlacesInUse; i++)
        {
            int file = random.Next(files);
            FileHandle directory = directories[file % directories.Length];
            operations.Add((volume.LookupOperation(directory, FileTree.NameOf(file)), true));
            FileHandle handle = volume.Lookup(directory, FileTree.NameOf(file));
            volume.Touch(handle);
            operations.Add((volume.TouchOperation(handle), false));
        }
        return [.. operations];
    }

    /// <summary>Operations at places drawn at random, some of each kind; the mean of all, run by run.</summary>
    /// <param name="most">How many files there are at most: drives with fewer have the same size.</param>
    private sealed class Operations(int count, int most, int runs, Results results)
    {
        private readonly long _driveBytes = FileTree.DriveBytes(most);

        private readonly byte[] _block = new byte[BlockBytes];
        private readonly Random _random = new(1);

        public void OnState(int megabytes)
        {
            using var volume = new LocalVolume(FileTree.DataDriveBytes(megabytes));
            FileHandle[] files = FileTree.MakeData(volume, megabytes);
            Measure("state", megabytes, files.Length * (FileBytes / BlockBytes), block =>
            {
                FileHandle file = files[block / (FileBytes / BlockBytes)];
                long offset = block % (FileBytes / BlockBytes) * (long)BlockBytes;
                if (_random.Next(2) == 0)
                {
                    _random.NextBytes(_block.AsSpan(0, 8));
                    volume.Write(file, offset, _block);
                }
                else
                {
                    volume.Read(file, offset, BlockBytes);
                }
            });
        }

        public void InDirectory(int names)
        {
            using var volume = new LocalVolume(_driveBytes);
            FileHandle directory = volume.NewDirectory(FileHandle.Root, "data");
            for (int i = 0; i < names; i++)
            {
                volume.NewFile(directory, $"file{i}");
            }
            MeasureNames("directory", volume, names, _ => directory);
        }

        public void AmongFiles(int files)
        {
            using var volume = new LocalVolume(_driveBytes);
            FileHandle[] directories = FileTree.Make(volume, files);
            MeasureNames("files", volume, files, i => directories[i % directories.Length]);
        }

        /// <summary>Look a name up and ask for attributes; sometimes make a file and remove it.</summary>
        private void MeasureNames(string what, LocalVolume volume, int names, Func<int, FileHandle> directoryOf) =>
            Measure(what, names, names, one =>
        {
            FileHandle directory = directoryOf(one);
            if (_random.Next(4) == 0)
            {
                string other = $"new{_random.Next()}";
                volume.NewFile(directory, other);
                volume.Unlink(directory, other);
            }
            else
            {
                volume.GetAttr(volume.Lookup(directory, $"file{one}"));
            }
        });

        /// <summary>Measures with a fixed working set, and then with all places in use.</summary>
        private void Measure(string what, long size, int places, Action<int> operation)
        {
            int[] few = [.. Enumerable.Range(0, PlacesInUse).Select(_ => _random.Next(places))];
            Time($"growth-{what}-{size}", () => operation(few[_random.Next(few.Length)]));
            Time($"growth-{what}-all-in-use-{size}", () => operation(_random.Next(places)));
        }

        private void Time(string name, Action operation)
        {
            for (int run = -1; run < runs; run++)
            {
                long start = Stopwatch.GetTimestamp();
                for (int i = 0; i < count; i++)
                {
                    operation();
                }
                // The first warms up.
                if (run >= 0)
                {
                    results.Add(name, SystemNames.Bfs, "us/operation",
                        Stopwatch.GetElapsedTime(start).TotalMicroseconds / count);
                }
            }
        }
    }
}

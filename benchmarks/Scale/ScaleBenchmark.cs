using BfsCore.Model.Configuration;
using BfsCore.State;

namespace BfsBench;

/// <summary>
/// What grows with a drive, at two sizes (docs/reference/scale.md). Filling takes longest, so one drive serves all
/// parts and both sizes. Their large files are in chunks, unless the settings say otherwise. The sparse drive, the
/// large directories and the empty files are always in pages.
/// </summary>
internal sealed class ScaleBenchmark(BenchmarkSettings settings, Results results)
{
    private const string Fsck = "fsck", Rescue = "rescue", Cold = "cold", Recovery = "recovery", Idle = "rebuild",
        Killed = "killed", Busy = "busy", Snapshots = "snapshots", Removal = "removal", Sparse = "sparse",
        Names = "names";

    /// <summary>For a replica's logs and journal.</summary>
    private const long OtherFilesBytes = 512 << 20;

    private const long BytesPerName = 1024;

    private static readonly string[] s_dataParts =
        [Fsck, Rescue, Cold, Recovery, Idle, Killed, Busy, Snapshots, Removal];

    private readonly ScaleSizes _sizes = ScaleSizes.For(settings);

    public static IReadOnlyList<string> PartNames { get; } = [.. s_dataParts, Sparse, Names];

    private DataLayout Layout => settings.Data ?? DataLayout.Copies;

    private bool NeedsData => s_dataParts.Any(settings.Includes);

    public static void Run(BenchmarkSettings settings, Results results) => new ScaleBenchmark(settings, results).Run();

    private void Run()
    {
        RequireSpace();
        if (BfsMount.WhyNot(Project.BfsProgram) is { } obstacle)
        {
            throw new BenchException(obstacle);
        }
        if (NeedsData)
        {
            OnDrive(DriveData.DriveBytes(_sizes.SmallMegabytes), MeasureData);
        }
        if (settings.Includes(Sparse))
        {
            // The blocks lie behind the inode table, which takes a sixteenth.
            OnDrive(_sizes.SparseBytes + (_sizes.SparseBytes / 8), MeasureSparse);
        }
        Sizing.Add(_sizes, results);
        results.Keep();
        if (settings.Includes(Names))
        {
            OnDrive(FileTree.DriveBytes(_sizes.Names) + BfsMount.UsualBytes, MeasureNames);
        }
    }

    /// <summary>The drives exist one after the other, so the largest decides.</summary>
    private void RequireSpace()
    {
        long[] replicaBytes =
        [
            NeedsData ? DriveData.DriveBytes(_sizes.Megabytes) / (Layout == DataLayout.Coded ? 2 : 1) : 0,
            // Each block comes with one of digests, and with its share of the levels above.
            settings.Includes(Sparse) ? (3L * _sizes.SparseBlocks * PagedState.PageBytes) + OtherFilesBytes : 0,
            settings.Includes(Names) ? (_sizes.Names * BytesPerName) + OtherFilesBytes : 0,
        ];
        long needed = ScaleDrive.Replicas * replicaBytes.Max();
        long free = new DriveInfo(Path.GetTempPath()).AvailableFreeSpace;
        if (free < needed)
        {
            throw new BenchException($"these sizes need {needed >> 20} MiB in {Path.GetTempPath()}, which has "
                + $"{free >> 20}; choose smaller ones, or set TMPDIR")
            { ExitCode = 2 };
        }
    }

    private void OnDrive(long sizeBytes, Action<ScaleDrive> measure)
    {
        try
        {
            using var drive = new ScaleDrive(sizeBytes, Layout);
            measure(drive);
        }
        catch (Exception e) when (e is BenchException or IOException)
        {
            CleanUp.StayIfEnding();
            results.Failed($"a drive of {sizeBytes >> 20} MiB failed: {e.Message}");
        }
    }

    private void MeasureData(ScaleDrive drive)
    {
        results.Note($"scale: the drives hold large files, and {DriveData.FilesPerMegabyte} empty ones for each MiB; "
            + $"fsck-snapshots has {_sizes.Snapshots} snapshots. Memory is the peak of RssAnon.");
        results.Note($"scale: \"data\" is {Layout.ToString().ToLowerInvariant()}. It does not affect the parts "
            + $"{Sparse} and {Names}, which measure pages.");
        var data = new DriveData(drive);
        List<ScaleColumn> columns = [];
        foreach (int megabytes in (int[])[_sizes.SmallMegabytes, _sizes.Megabytes])
        {
            var column = new ScaleColumn(results, ScaleSizes.DriveLabel(megabytes));
            if (!column.Try("fill", () => data.GrowTo(megabytes, column)))
            {
                break;
            }
            columns.Add(column);
            Part(column, Fsck, () => OfflineParts.Check(drive, column));
            Part(column, Rescue, () => OfflineParts.Rescue(drive, column));
            Part(column, Cold, () => ColdReads.Run(drive, data, _sizes.Interval, column));
            Part(column, Recovery, () => RecoveryPart.Run(drive, column));
            // The busy rebuild's writer takes its rate from the idle one.
            if (settings.Includes(Idle) || settings.Includes(Busy))
            {
                Repeat(column, Idle, () => RebuildParts.Idle(drive, column, hasFloor: true));
            }
            Part(column, Killed, () => RebuildParts.Killed(drive, column));
            Part(column, Busy, () => RebuildParts.Busy(drive, data, _sizes.Interval, column));
            Part(column, Snapshots, () => OfflineParts.CheckWithSnapshots(drive, _sizes.Snapshots, column));
        }
        if (settings.Includes(Removal))
        {
            results.Note("scale: removal removes, from the large drive, the file that each size has added, if it has "
                + $"at least {SpaceReturn.MinMegabytes} MiB.");
            foreach ((ScaleColumn column, (string, int) file) in columns.Zip(data.Files)
                .Where(pair => pair.Second.Megabytes >= SpaceReturn.MinMegabytes))
            {
                column.Try(Removal, () => SpaceReturn.Run(drive, file, column));
            }
        }
    }

    private void MeasureSparse(ScaleDrive drive)
    {
        results.Note($"scale: the sparse drive has no files. {_sizes.SparseBlocks} free blocks, one in each "
            + $"{_sizes.SparseApartBytes / 1e6:0.#} MB of {_sizes.SparseGigabytes} GB, were written directly into the "
            + "images. Its tree has a full drive's depth, but only the nodes above these blocks.");
        var column = new ScaleColumn(results, _sizes.SparseLabel);
        if (column.Try("fill", () => FillSparse(drive, column)))
        {
            Repeat(column, Fsck, () => OfflineParts.Check(drive, column));
            Repeat(column, Recovery, () => RecoveryPart.Run(drive, column));
            Repeat(column, Idle, () => RebuildParts.Idle(drive, column, hasFloor: false));
        }
    }

    private void FillSparse(ScaleDrive drive, ScaleColumn column)
    {
        long end = drive.Config.ServiceStateBytes;
        IEnumerable<long> offsets =
            Enumerable.Range(1, _sizes.SparseBlocks).Reverse().Select(i => end - (i * _sizes.SparseApartBytes));
        Watchdog.Run("MiB of images written", () => GrownState.MakeSparse(drive.Cluster, drive.Config, offsets),
            () => Enumerable.Range(0, ScaleDrive.Replicas).Sum(drive.ImageBytes) >> 20);
        // Dirty pages cannot be dropped from the page cache.
        Posix.SyncAll();
        drive.OutrunLogs();
        drive.Stop();
        column.Add("image", "MB", drive.ImageBytes(ScaleDrive.Peer) / 1e6);
    }

    private void MeasureNames(ScaleDrive drive)
    {
        int few = _sizes.Names / ScaleSizes.NamesFactor;
        results.Note($"scale: stat looks up each name once, in random order; stat-first is the first {few} of these.");
        foreach (int names in (int[])[few, _sizes.Names])
        {
            var column = new ScaleColumn(results, ScaleSizes.NamesLabel(names));
            Repeat(column, Names, () => new LargeDirectory(drive, few, column).Run(names));
        }
    }

    private void Part(ScaleColumn column, string name, Action measure)
    {
        if (settings.Includes(name))
        {
            Repeat(column, name, measure);
        }
    }

    private void Repeat(ScaleColumn column, string name, Action measure)
    {
        for (int run = 0; run < (settings.Runs ?? 1); run++)
        {
            column.Try(name, measure);
        }
    }
}

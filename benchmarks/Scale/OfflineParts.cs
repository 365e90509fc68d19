using System.Diagnostics;
using BfsDrive.Protocol;

namespace BfsBench;

/// <summary>fsck and rescue of a stopped replica whose files are not in the page cache.</summary>
internal static class OfflineParts
{
    public const string FsckTime = "fsck-time", FsckMemory = "fsck-memory";

    private const int DeletedAtOnce = 128;

    public static void Check(ScaleDrive drive, ScaleColumn column) => Measure(drive, column, "fsck", Fsck(drive));

    /// <summary>The archive is discarded, so that no second disk is needed. Coded data takes two replicas.</summary>
    public static void Rescue(ScaleDrive drive, ScaleColumn column)
    {
        IEnumerable<string> directories =
            Enumerable.Range(ScaleDrive.Peer, Math.Max(1, drive.Config.DataFragments)).Select(drive.DirectoryOf);
        ProcessStartInfo rescue = drive.Command(["rescue", .. directories, "--output", "-"]);
        string[] words = ["-c", "exec \"$@\" > /dev/null", "sh", rescue.FileName, .. rescue.ArgumentList];
        rescue.FileName = "sh";
        rescue.ArgumentList.Clear();
        Array.ForEach(words, rescue.ArgumentList.Add);
        Measure(drive, column, "rescue", rescue);
    }

    /// <summary>Each snapshot differs from the one before by a new file.</summary>
    public static void CheckWithSnapshots(ScaleDrive drive, int count, ScaleColumn column)
    {
        List<string> names = [];
        string series = Path.GetRandomFileName();
        try
        {
            drive.Change(count, (client, i) =>
            {
                string name = $"{series}-{i}";
                client.NewFile(FileHandle.Root, name);
                client.CreateSnapshot(name);
                names.Add(name);
            });
            Measure(drive, column, "fsck-snapshots", Fsck(drive));
        }
        finally
        {
            // They would hold the blocks that later parts overwrite or remove.
            drive.Start();
            foreach (string[] some in names.Chunk(DeletedAtOnce))
            {
                drive.Bfs(["snapshot", "delete", .. some]);
            }
        }
    }

    private static ProcessStartInfo Fsck(ScaleDrive drive) => drive.Command("fsck", drive.DirectoryOf(ScaleDrive.Peer));

    private static void Measure(ScaleDrive drive, ScaleColumn column, string name, ProcessStartInfo start)
    {
        drive.Stop();
        drive.DropImages();
        var watch = new ProcessWatch();
        int[] processes = [];
        var sinceSearch = Stopwatch.StartNew();
        using var command = new BackgroundProgram(start);
        try
        {
            column.Add($"{name}-time", "s", command.Wait($"{name}, CPU seconds", () =>
            {
                // The command starts a second process. Searching is too costly for each sample.
                if (processes.Length < 2 || sinceSearch.Elapsed.TotalSeconds > 1)
                {
                    processes = [.. drive.Processes];
                    sinceSearch.Restart();
                }
                watch.Sample(processes);
                return watch.BusySeconds;
            }));
        }
        catch (BenchException)
        {
            // While the second process runs, the replica cannot start.
            Array.ForEach([.. drive.Processes], Posix.Kill);
            throw;
        }
        column.Add($"{name}-memory", "MB", watch.PeakMegabytes);
    }
}

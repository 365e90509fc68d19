using System.Diagnostics;
using BfsCore.Net.Calls;
using BfsCore.State;

namespace BfsBench;

/// <summary>
/// One rebuild of a replica that has lost its disk: "bfs replica start --wait", which ends when the replica votes, is
/// up to date, and has saved its state. Then "bfs status --wait" ends when it has repaired its fragments.
/// </summary>
internal sealed class Rebuild(ScaleDrive drive)
{
    /// <summary>A rebuild that fetches so many times the data, and some, counts as endless.</summary>
    private const int MaxFetchFactor = 4;
    private const long FetchAllowanceBytes = 256 << 20;

    private readonly ProcessWatch _processes = new();
    private readonly Stopwatch _watch = new();
    private long _bytesOfKilled;
    private long _bytesOfCurrent;
    private int _pid;

    /// <summary>What another replica's image and fragments take on its disk.</summary>
    public long DataBytes { get; } = drive.StoredBytes(ScaleDrive.Peer);

    /// <summary>By all of the replica's processes. A coded fragment counts once, though it takes several.</summary>
    public long FetchedBytes => _bytesOfKilled + _bytesOfCurrent;

    public double Seconds => _watch.Elapsed.TotalSeconds;

    public double PeakMegabytes => _processes.PeakMegabytes;

    public int Kills { get; private set; }

    /// <param name="kills">How often the replica is killed, at even steps of the fetched data.</param>
    public void Run(int kills = 0)
    {
        _watch.Start();
        while (!RunProcess(Kills < kills ? DataBytes * (Kills + 1) / (kills + 1) : long.MaxValue))
        {
            Posix.Kill(_pid);
            Watchdog.Until("the killed replica's end", () => !Directory.Exists($"/proc/{_pid}"), () => 0);
            Kills++;
            _bytesOfKilled = FetchedBytes;
            _bytesOfCurrent = 0;
            _pid = 0;
        }
        _watch.Stop();
    }

    /// <returns>Whether the replica is rebuilt; otherwise it has fetched so much, and still runs.</returns>
    private bool RunProcess(long untilBytes) =>
        Await(untilBytes, "replica", "start", $"{ScaleDrive.Subject}", "--wait", "10m")
        && (drive.Config.DataFragments == 0 || Await(untilBytes, "status", "--wait", "60m"));

    /// <returns>Whether the command has ended before the replica has fetched so much.</returns>
    private bool Await(long untilBytes, params string[] arguments)
    {
        using var command = new BackgroundProgram(drive.Command(arguments));
        bool hasEnded = false;
        Watchdog.Until("MiB fetched or on the disk", () =>
        {
            hasEnded = command.HasEnded();
            Observe();
            return hasEnded || (_bytesOfCurrent > 0 && FetchedBytes >= untilBytes);
        }, () => Math.Max(FetchedBytes, drive.StoredBytes(ScaleDrive.Subject)) >> 20);
        return hasEnded;
    }

    private void Observe()
    {
        MonitorAnswer? status = drive.Ask(ScaleDrive.Subject);
        _pid = status?.Pid ?? _pid;
        _processes.Sample(_pid);
        if (status is not { } answer)
        {
            return;
        }
        // Transfers that have ended, and the one in progress.
        long pages = answer.PagesFetched + answer.TransferPages;
        _bytesOfCurrent = Math.Max(_bytesOfCurrent,
            (pages * PagedState.PageBytes) + drive.RepairedBytes(ScaleDrive.Subject));
        if (FetchedBytes > (MaxFetchFactor * DataBytes) + FetchAllowanceBytes)
        {
            throw new BenchException(
                $"the rebuild has not ended after {Seconds:0} s and {FetchedBytes >> 20} MiB for {DataBytes >> 20}");
        }
    }
}

namespace BfsBench;

/// <summary>
/// Writes a large file with a final fsync, and reads it. Unlike <see cref="SequentialFiles"/> it measures only the
/// rates, and so need not wait for the servers to settle.
/// </summary>
internal sealed class LargeFileRates(int megabytes) : IFileWorkload
{
    private const int WarmUpPart = 4;

    public string Name => "large";

    public string Description => $"large: one file of {megabytes} MiB, in calls of 1 MiB.";

    public string? WhyNot() => null;

    public int Rounds => 3;

    public void WarmUp(string directory) => Measure(directory, megabytes / WarmUpPart);

    public void Run(Place place, Results results)
    {
        (double write, double read) = Measure(place.Directory, megabytes);
        results.Add("large-write", place.System, "MB/s", write);
        results.Add("large-read", place.System, "MB/s", read);
    }

    /// <returns>MB/s.</returns>
    private static (double Write, double Read) Measure(string directory, int megabytes)
    {
        string path = Path.Combine(directory, "file");
        var file = new LargeFile(path, megabytes);
        (double, double) rates = (file.Bytes / 1e6 / file.Write(), file.Bytes / 1e6 / file.Read());
        File.Delete(path);
        return rates;
    }
}

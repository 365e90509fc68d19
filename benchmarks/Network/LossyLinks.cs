namespace BfsBench;

/// <summary>The <see cref="NetworkLoad"/>, for systems whose network loses and delays packets.</summary>
internal sealed class LossyLinks(WireQuality quality, int megabytes) : IFileWorkload
{
    /// <summary>Few, because some systems take several round trips for each.</summary>
    private const int Files = 100;

    public string Name => "lossy";

    public string Description => $"lossy: {quality}, {megabytes} MiB in one file, and {Files} small files.";

    public string? WhyNot() => null;

    public int Rounds => 3;

    public void WarmUp(string directory) =>
        NetworkLoad.Run(directory, megabytes / 4, Files / 4, NetworkBenchmark.SmallFileBytes);

    public void Run(Place place, Results results)
    {
        NetworkLoad.Times times = NetworkLoad.Run(place.Directory, megabytes, Files, NetworkBenchmark.SmallFileBytes);
        results.Add("lossy-write", place.System, "s", times.Write);
        results.Add("lossy-read", place.System, "s", times.Read);
        results.Add("lossy-copy", place.System, "s", times.Copy);
    }
}

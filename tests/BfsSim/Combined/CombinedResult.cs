namespace BfsSim.Combined;

/// <summary>The result of a combined run, with the features that occurred in it.</summary>
internal sealed record CombinedResult : SimResult
{
    public required FeatureSet Occurred { get; init; }

    /// <summary>Whether its profile can enable every feature, so that a missing pair means something.</summary>
    public bool HasEveryFeature { get; init; } = true;
}

namespace BfsSoak.Checking;

/// <summary>A violation of the manual.</summary>
/// <param name="Evidence">The lines of the history that contradict each other.</param>
internal sealed record Finding(string Problem, params Entry[] Evidence)
{
    /// <summary>
    /// One of the lines is of a mount that was cut off. If that has lost its delegation, its changes arrive late or in
    /// conflict files, and this is no violation.
    /// </summary>
    public bool MayBeLate { get; init; }
}

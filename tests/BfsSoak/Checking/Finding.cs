namespace BfsSoak.Checking;

/// <summary>A violation of the manual.</summary>
/// <param name="Evidence">The lines of the history that contradict each other.</param>
internal sealed record Finding(string Problem, params Entry[] Evidence);

namespace BfsBench;

/// <summary>The parts of <see cref="SharedBenchmark"/>, as --parts names them.</summary>
internal static class SharedParts
{
    public const string Writer = "writer", Listed = "listed", Own = "own", Killed = "killed", Idle = "idle";
    public const string Common = "common";

    public static IReadOnlyList<string> All { get; } = [Writer, Listed, Own, Killed, Idle, Common];
}

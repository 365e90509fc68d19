namespace BfsSoak.Machines;

/// <summary>How many replicas a run has, and what they tolerate.</summary>
internal readonly record struct ClusterShape(int N, bool IsCrashOnly)
{
    public static ClusterShape Usual { get; } = new(4, IsCrashOnly: false);

    public int F => (N - 1) / (IsCrashOnly ? 2 : 3);

    public int Quorum => N - F;

    /// <summary>For "bfs cluster init", and for the soak itself. Earlier builds need none for the usual one.</summary>
    public string[] Options => IsCrashOnly ? ["--tolerate", "crashes", "--replicas", $"{N}"] : [];

    public override string ToString() => $"{N} {(IsCrashOnly ? "crash-only " : "")}replicas";
}

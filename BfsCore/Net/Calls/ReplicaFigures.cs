namespace BfsCore.Net.Calls;

/// <summary>The figures of one replica. A faulty replica may report anything.</summary>
/// <param name="Values">By <see cref="Figure"/>. Another build may send more or fewer.</param>
[method: System.Text.Json.Serialization.JsonConstructor]
internal sealed record ReplicaFigures(long?[] Values)
{
    private static readonly int s_count = (int)Enum.GetValues<Figure>().Max() + 1;

    public ReplicaFigures() : this(new long?[s_count])
    {
    }

    /// <summary>Null if the figure is absent.</summary>
    public long? this[Figure figure]
    {
        get => Values.ElementAtOrDefault((int)figure);
        set => Values[(int)figure] = value;
    }
}

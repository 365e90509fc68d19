using BfsCore.Model.Configuration;

namespace BfsCore.Net.Calls;

/// <summary>A replica's chunk store, by its own word. Sizes are of the chunks' content.</summary>
/// <param name="Layout">Null if this build does not know it.</param>
/// <param name="IsKnown">It has surveyed its store. Until then the sizes are incomplete.</param>
/// <param name="MissingBytes">Without the lost ones.</param>
internal sealed record FragmentReport(DataLayout? Layout, bool IsKnown, long ChunkBytes, int DataFragments,
    long MissingBytes, long LostBytes, long LagMicros)
{
    /// <summary>A fragment that a write has left behind arrives, or is rebuilt, within this time.</summary>
    public const long GraceMicros = 10_000_000;

    /// <summary>The sum of all replicas' claims must not overflow.</summary>
    private const long MaxClaim = 1L << 50;

    public long RepairedBytes { get; init; }

    public long Damaged { get; init; }

    public long? BytesPerSecond { get; init; }

    public long? StalledMicros { get; init; }

    /// <summary>It has every fragment that can be had, but perhaps those of the last seconds.</summary>
    public bool IsComplete => IsKnown && MissingBytes == 0 && LagMicros < GraceMicros;

    /// <returns>Null if the replica reports no chunk store.</returns>
    public static FragmentReport? Of(ReplicaFigures? figures)
    {
        if (Count(Figure.DataLayout) is not { } layout)
        {
            return null;
        }
        long missing = Count(Figure.ChunksMissingBytes) ?? 0;
        long lost = Math.Min(missing, Count(Figure.ChunksLostBytes) ?? 0);
        return new FragmentReport(layout <= (int)DataLayout.Coded ? (DataLayout)layout : null,
            IsKnown: Count(Figure.ChunksMissingBytes) is not null, Count(Figure.ChunkBytes) ?? 0,
            (int)Math.Min(Count(Figure.ChunkDataFragments) ?? 0, Limits.MaxReplicas), missing - lost, lost,
            Count(Figure.ChunksLagMicros) ?? 0)
        {
            RepairedBytes = Count(Figure.ChunksRepairedBytes) ?? 0,
            Damaged = Count(Figure.FragmentsDamaged) ?? 0,
            BytesPerSecond = Count(Figure.RepairBytesPerSecond),
            StalledMicros = Count(Figure.RepairStalledMicros),
        };

        long? Count(Figure figure) => figures?[figure] is { } claim ? Math.Clamp(claim, 0, MaxClaim) : null;
    }
}

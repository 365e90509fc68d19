namespace BfsSim.Mounts.Checks;

/// <summary>A descriptor, as far as the checks need it.</summary>
/// <param name="Owner">The process and its mount, in words.</param>
/// <param name="Mount">Stands for the mount too.</param>
/// <param name="BeganMicros">When open(2) was called.</param>
internal sealed record Opening(string Owner, Absences Mount, FileHistory File, long BeganMicros)
{
    /// <summary>A mount that is back notices lost locks with its next heartbeat.</summary>
    private const long NoticeMicros = 15_000_000;

    /// <summary>When open(2) returned.</summary>
    public long EndedMicros { get; init; } = long.MaxValue;

    /// <summary>What was written through it since its last fsync.</summary>
    public List<FileWrite> Unsynced { get; } = [];

    /// <summary>It may have lost its file or a lock: its calls may fail, and its writes be refused.</summary>
    public bool MayFail => Mount.AnySince(BeganMicros - (File.IsLocked ? NoticeMicros : 0));
}

using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>A record lock of fcntl(2), or a whole-file lock of flock(2).</summary>
/// <param name="Owner">The kernel's lock owner.</param>
/// <param name="First">The first byte.</param>
/// <param name="Last">The last byte.</param>
/// <param name="Pid">The process that requested it.</param>
internal readonly record struct FileLock(LockKind Kind, bool OfWhole, ulong Owner, ulong First, ulong Last,
    uint Pid = 0)
{
    /// <summary>Ignores the owners.</summary>
    public bool ConflictsWith(in FileLock other) =>
        OfWhole == other.OfWhole && First <= other.Last && other.First <= Last
            && (Kind == LockKind.Exclusive || other.Kind == LockKind.Exclusive);
}

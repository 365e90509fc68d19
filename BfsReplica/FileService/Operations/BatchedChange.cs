using BfsDrive.Protocol;

namespace BfsReplica.FileService.Operations;

/// <summary>One operation in a Changes, with the change time and the new inode that the mount predicted.</summary>
internal ref struct BatchedChange
{
    public long TimeNanos;
    public FileHandle Reserved;
    public ReadOnlySpan<byte> Operation;

    /// <summary>Whether the rest of an operation is a well-formed list of changes.</summary>
    public static bool TryCount(WireReader reader, out uint count)
    {
        count = 0;
        while (TryRead(ref reader, out _))
        {
            count++;
        }
        return reader.Ok && reader.Remaining == 0 && count <= FileLimits.MaxChanges;
    }

    /// <returns>False at the end, and for a truncated change.</returns>
    public static bool TryRead(scoped ref WireReader reader, out BatchedChange change)
    {
        change = default;
        if (reader.Remaining == 0)
        {
            return false;
        }
        change.TimeNanos = reader.I64();
        change.Reserved = reader.Handle();
        // An excessive length is clamped so that it fits an int and still fails.
        change.Operation = reader.Bytes((int)Math.Min(reader.U32(), (uint)reader.Remaining + 1));
        return reader.Ok;
    }
}

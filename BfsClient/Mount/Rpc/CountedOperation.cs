using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>Encodes counted operations (docs/internals/file-protocol.md, "Counted changes").</summary>
internal static class CountedOperation
{
    /// <summary>What precedes each change of a Changes: its time, its reserved inode and its length.</summary>
    public const int ChangeHeadBytes = sizeof(long) + FileHandle.SizeBytes + sizeof(uint);

    /// <summary>What precedes the first change of a Changes.</summary>
    public static int BatchHeadBytes(in Credentials self) => self.EncodedBytes + sizeof(uint) + (2 * sizeof(ulong));

    /// <summary>
    /// Copies an operation, adding the number of this client's changes that must have executed before it.
    /// </summary>
    /// <returns>The copy's length.</returns>
    public static int Write(ReadOnlySpan<byte> operation, uint count, Span<byte> counted)
    {
        WireReader reader = new(operation);
        WireWriter writer = new(counted);
        Credentials.Read(ref reader, out FileOp op).Write(ref writer, op | DelegationWire.Counted);
        writer.U32(count);
        writer.Bytes(reader.ToEnd());
        return writer.Length;
    }

    /// <param name="first">How many of this client's changes precede the batch.</param>
    /// <param name="mayFail">One bit for each change whose failure does not stop the later ones.</param>
    /// <param name="baseNanos">Of a late batch: when its delegation was last granted or extended.</param>
    public static void WriteBatchHead(Span<byte> batch, in Credentials self, uint first, ulong mayFail,
        long? baseNanos = null)
    {
        WireWriter writer = new(batch);
        self.Write(ref writer, FileOp.Changes | DelegationWire.Counted);
        writer.U32(first);
        writer.U64(mayFail);
        writer.U64(baseNanos is { } nanos ? FileLimits.Late + (ulong)nanos : 0);
    }
}

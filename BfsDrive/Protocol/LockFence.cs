namespace BfsDrive.Protocol;

/// <summary>
/// A fencing token: what a client believes about its locks on a file. The replicas refuse an operation that carries one
/// with <see cref="Errno.ELOCKLOST"/> unless both conditions hold (docs/internals/file-protocol.md, "Fencing").
/// </summary>
/// <param name="Serial">
/// The client has locks on the file that were set with this serial number or a later one; 0: no condition.
/// </param>
/// <param name="CtimeNanos">
/// For locks that the replicas may not know: no other client has locked or changed the file since it had this change
/// time; 0: no condition.
/// </param>
internal readonly record struct LockFence(uint Serial, long CtimeNanos)
{
    /// <summary>Its size in an operation.</summary>
    public const int WireBytes = sizeof(uint) + sizeof(long);

    /// <summary>Zeros if the reader ends first.</summary>
    public static LockFence Read(scoped ref WireReader reader) => new(reader.U32(), reader.I64());

    /// <summary>Writes <see cref="WireBytes"/> bytes.</summary>
    public void Write(ref WireWriter writer)
    {
        writer.U32(Serial);
        writer.I64(CtimeNanos);
    }
}

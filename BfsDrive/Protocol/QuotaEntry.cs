namespace BfsDrive.Protocol;

/// <summary>A quota and its usage, as GetQuotas returns it.</summary>
/// <param name="Subject">
/// A user ID; or <see cref="FileLimits.FirstTree"/> plus the <see cref="FileAttributes.Tree"/> of a directory tree.
/// </param>
/// <param name="Directory">The top directory of the tree; default for a user.</param>
/// <param name="MostBytes">0: no limit.</param>
/// <param name="MostFiles">Directories and links count too. 0: no limit.</param>
/// <param name="IsCounted">False while files that predate the quota may not be counted yet.</param>
internal readonly record struct QuotaEntry(ulong Subject, FileHandle Directory, ulong MostBytes, ulong MostFiles,
    ulong Bytes, ulong Files, bool IsCounted)
{
    public bool IsOfUser => Subject < FileLimits.FirstTree;

    public static QuotaEntry Read(ref WireReader reader) => new(reader.U64(), reader.Handle(), reader.U64(),
        reader.U64(), reader.U64(), reader.U64(), reader.U8() != 0);

    public void Write(ref WireWriter writer)
    {
        writer.U64(Subject);
        writer.Handle(Directory);
        writer.U64(MostBytes);
        writer.U64(MostFiles);
        writer.U64(Bytes);
        writer.U64(Files);
        writer.U8(IsCounted ? (byte)1 : (byte)0);
    }
}

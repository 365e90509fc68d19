namespace BfsClient.Mount.Rpc;

[Flags]
internal enum OpenMode
{
    Read = 0,
    Write = 1,

    /// <summary>Sets the size to zero.</summary>
    Truncate = 2,

    /// <summary>Writes go to the end of the file as it is when they are executed.</summary>
    Append = 4,

    /// <summary>Create fails if the name exists.</summary>
    Exclusive = 8,
    ReadWrite = 16,

    /// <summary>The caller has no cached data and will probably read at once: the open fetches a small file.</summary>
    WithContent = 32,
}

namespace BfsClient.Rpc;

/// <summary>What <see cref="IFileOperations.AccessAsync"/> is asked about.</summary>
internal static class AccessMask
{
    public const uint Read = 4;
    public const uint Write = 2;
    public const uint Execute = 1;

    /// <summary>What it takes to open a file so.</summary>
    public static uint Of(OpenMode mode) =>
        (mode & OpenMode.ReadWrite) != 0 ? Read | Write : (mode & OpenMode.Write) != 0 ? Write : Read;
}

namespace BfsClient.Mount.Rpc;

/// <summary>Permission bits, as in a mode and in access(2).</summary>
internal static class AccessMask
{
    public const uint Read = 4;
    public const uint Write = 2;
    public const uint Execute = 1;

    /// <summary>The permissions that an open with this mode needs.</summary>
    public static uint Of(OpenMode mode) => (mode & (OpenMode.ReadWrite | OpenMode.Write)) switch
    {
        0 => Read,
        OpenMode.Write => Write,
        _ => Read | Write,
    };
}

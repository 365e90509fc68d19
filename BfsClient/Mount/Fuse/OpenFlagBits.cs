using BfsClient.Mount.Rpc;

namespace BfsClient.Mount.Fuse;

/// <summary>The flags of open(2).</summary>
internal static class OpenFlagBits
{
    private const uint AccessModeMask = 3;
    private const uint WriteOnly = 1;
    private const uint ReadWrite = 2;

    /// <summary>The kernel's own __FMODE_EXEC.</summary>
    private const uint ToExecute = 0x20;
    private const uint Exclusive = 0x80;
    private const uint Truncate = 0x200;
    public const uint Append = 0x400;

    /// <summary>O_DSYNC, which is part of O_SYNC.</summary>
    public const uint Sync = 0x1000;

    /// <summary>
    /// O_DIRECT: 0x4000 on x86 and 0x10000 on ARM. Each value is O_DIRECTORY on the other architecture, which is never
    /// set when a file is opened.
    /// </summary>
    private const uint Direct = 0x14000;

    public static OpenMode ModeOf(uint flags)
    {
        OpenMode mode = (flags & AccessModeMask) switch
        {
            WriteOnly => OpenMode.Write,
            ReadWrite => OpenMode.ReadWrite,
            _ => OpenMode.Read,
        };
        return mode | Map(flags, Exclusive, OpenMode.Exclusive) | Map(flags, Truncate, OpenMode.Truncate)
            | Map(flags, Append, OpenMode.Append);
    }

    /// <summary>A file that is to be read through the caches. O_DIRECT wants each read to be current.</summary>
    public static OpenMode ModeWithContentOf(uint flags) =>
        (flags & Direct) == 0 ? ModeOf(flags) | OpenMode.WithContent : ModeOf(flags);

    /// <summary>The permission bits that an open with these flags needs.</summary>
    public static uint AccessOf(uint flags)
    {
        if ((flags & ToExecute) != 0)
        {
            return AccessMask.Execute;
        }
        uint access = AccessMask.Of(ModeOf(flags));
        return (flags & Truncate) != 0 ? access | AccessMask.Write : access;
    }

    private static OpenMode Map(uint flags, uint bit, OpenMode mode) => (flags & bit) != 0 ? mode : 0;
}

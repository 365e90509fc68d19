namespace BfsDrive.Protocol;

/// <summary>Bits of a mode, as in stat(2), and what they allow.</summary>
internal static class ModeBits
{
    public const uint TypeMask = 0xf000;
    public const uint Fifo = 0x1000;
    public const uint CharDevice = 0x2000;
    public const uint Directory = 0x4000;
    public const uint BlockDevice = 0x6000;
    public const uint Regular = 0x8000;
    public const uint Symlink = 0xa000;
    public const uint Socket = 0xc000;
    public const uint SetUid = 0x800;
    public const uint SetGid = 0x400;
    public const uint Sticky = 0x200;
    public const uint GroupExecute = 8;
    public const uint AnyExecute = 0x49;
    public const uint Permissions = 0xfff;

    /// <summary>
    /// The permissions that the umask removed from a new file's mode are sent shifted left by this much, because a
    /// default ACL overrides the umask. Version 0 ignores them.
    /// </summary>
    public const int WithheldShift = 16;
    public const uint Withheld = 0x1ffu << WithheldShift;

    /// <summary>Whether a mode grants read (4), write (2) and execute or search (1), as asked.</summary>
    /// <param name="mode">Of the file, with its owner and group.</param>
    /// <param name="uid">The caller.</param>
    /// <param name="inGroup">Whether the caller is in the file's group.</param>
    public static bool Grant(uint mode, uint fileUid, uint uid, bool inGroup, uint wanted)
    {
        if (uid == 0)
        {
            return (wanted & 1) == 0 || (mode & TypeMask) == Directory || (mode & AnyExecute) != 0;
        }
        uint othersBits = inGroup ? mode >> 3 : mode;
        uint bits = uid == fileUid ? mode >> 6 : othersBits;
        return (bits & wanted) == wanted;
    }
}

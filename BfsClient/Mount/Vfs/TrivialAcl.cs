using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// A change that leaves a file without an ACL: a removal, or an access ACL that a mode can express. That is how
/// "cp -a", mv and "sed -i" set the mode of every file.
/// </summary>
/// <param name="Flag">The flag of the ACL that it replaces.</param>
/// <param name="Rights">The nine bits that it gives the mode; null for a removal.</param>
internal readonly record struct TrivialAcl(AttributeFlags Flag, uint? Rights)
{
    private const uint AllRights = 0x1ff;

    // The tags of entries (linux/posix_acl.h).
    private const byte Owner = 1;
    private const byte Group = 4;
    private const byte Others = 32;

    /// <returns>Null for any other change of an extended attribute.</returns>
    public static TrivialAcl? Parse(ReadOnlySpan<byte> name, ExtendedChange change, ReadOnlySpan<byte> value)
    {
        bool isAccess = name.SequenceEqual(XattrNames.AccessAcl);
        if (change == ExtendedChange.Remove && (isAccess || name.SequenceEqual(XattrNames.DefaultAcl)))
        {
            return new TrivialAcl(isAccess ? AttributeFlags.HasAccessList : AttributeFlags.HasDefaultList, null);
        }
        // Version u32, then for each entry tag u16, permissions u16 and an id u32 that these tags do not use.
        return isAccess && value is
        [
            2, 0, 0, 0,
            Owner, 0, <= 7 and var owner, 0, _, _, _, _,
            Group, 0, <= 7 and var group, 0, _, _, _, _,
            Others, 0, <= 7 and var others, 0, _, _, _, _,
        ] ? new TrivialAcl(AttributeFlags.HasAccessList, (uint)((owner << 6) | (group << 3) | others)) : null;
    }

    /// <returns>The permissions that a file of this mode gets; null if the change sets none.</returns>
    public uint? ApplyTo(uint mode) =>
        Rights is { } rights ? (mode & ModeBits.Permissions & ~AllRights) | rights : null;
}

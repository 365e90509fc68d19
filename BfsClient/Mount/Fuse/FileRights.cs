using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>The attributes that decide a file's permission checks.</summary>
internal readonly record struct FileRights(uint Mode, uint Uid, uint Gid, bool HasAcl)
{
    private const uint GroupRights = 0x38;

    /// <summary>Without setuid and setgid, which a write clears.</summary>
    public static FileRights Of(in FileAttributes file) => new(file.Mode & ~(ModeBits.SetUid | ModeBits.SetGid),
        file.Uid, file.Gid, (file.Flags & AttributeFlags.HasAccessList) != 0);

    /// <summary>Whether Linux consults the ACL (acl_permission_check).</summary>
    public bool AclAppliesTo(uint user) => user != Uid && (Mode & GroupRights) != 0;
}

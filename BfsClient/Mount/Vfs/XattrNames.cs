namespace BfsClient.Mount.Vfs;

/// <summary>The extended attributes that Linux gives a meaning.</summary>
internal static class XattrNames
{
    public static ReadOnlySpan<byte> AccessAcl => "system.posix_acl_access"u8;

    public static ReadOnlySpan<byte> DefaultAcl => "system.posix_acl_default"u8;

    public static ReadOnlySpan<byte> Capabilities => "security.capability"u8;

    public static ReadOnlySpan<byte> SelinuxLabel => "security.selinux"u8;
}

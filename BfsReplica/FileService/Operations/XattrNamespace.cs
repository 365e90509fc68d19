using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>Who may read and write an extended attribute.</summary>
internal enum XattrNamespace
{
    /// <summary>Follows the file's read and write permissions.</summary>
    User,

    /// <summary>Root only.</summary>
    Trusted,

    /// <summary>Everybody reads, root writes.</summary>
    Security,

    /// <summary>As <see cref="Security"/>, but any writer may remove it, which kernels do on a write.</summary>
    Capabilities,

    /// <summary>Everybody reads, the owner writes.</summary>
    Acl,

    /// <summary>Everybody reads, only SetKeyring writes, and no listing shows it.</summary>
    Keyring,
    Unknown,
}

internal static class XattrNamespaces
{
    public static XattrNamespace NamespaceOf(this Volume volume, scoped ReadOnlySpan<byte> name)
    {
        if (name.StartsWith("user."u8))
        {
            return XattrNamespace.User;
        }
        if (name.StartsWith("trusted."u8))
        {
            return XattrNamespace.Trusted;
        }
        if (name.SequenceEqual(XattrStore.CapabilitiesName))
        {
            return volume.Has(Feature.FileCapabilities) ? XattrNamespace.Capabilities : XattrNamespace.Unknown;
        }
        if (name.StartsWith("security."u8))
        {
            return XattrNamespace.Security;
        }
        if (name.SequenceEqual(KeyringLayout.AttributeName) && volume.Has(Feature.Encryption))
        {
            return XattrNamespace.Keyring;
        }
        return Acl.IsName(name) && volume.Has(Feature.Acls) ? XattrNamespace.Acl : XattrNamespace.Unknown;
    }
}

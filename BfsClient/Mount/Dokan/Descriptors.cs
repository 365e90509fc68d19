using System.Security.AccessControl;
using System.Security.Principal;

namespace BfsClient.Mount.Dokan;

/// <summary>Converts between the text of <see cref="Windows.SecurityText"/> and the descriptors of Windows.</summary>
[SupportedOSPlatform("windows")]
internal static class Descriptors
{
    /// <summary>
    /// A self-relative descriptor with exactly the parts that were asked for. The drive has no labels, attributes,
    /// scopes or audit rules: a query for only those gets an empty one, as from NTFS.
    /// </summary>
    public static byte[] Select(string text, AccessControlSections sections)
    {
        var whole = new RawSecurityDescriptor(text);
        bool hasList = sections.HasFlag(AccessControlSections.Access);
        var parts = new RawSecurityDescriptor(hasList ? whole.ControlFlags : ControlFlags.None,
            sections.HasFlag(AccessControlSections.Owner) ? whole.Owner : null,
            sections.HasFlag(AccessControlSections.Group) ? whole.Group : null,
            systemAcl: null, hasList ? whole.DiscretionaryAcl : null);
        byte[] bytes = new byte[parts.BinaryLength];
        parts.GetBinaryForm(bytes, 0);
        return bytes;
    }

    /// <summary>Whether owner and group are the same, as far as they are among the sections.</summary>
    public static bool HaveSameOwners(string text, ObjectSecurity other, AccessControlSections sections)
    {
        var own = new RawSecurityDescriptor(text);
        Type sid = typeof(SecurityIdentifier);
        return (!sections.HasFlag(AccessControlSections.Owner) || own.Owner == other.GetOwner(sid))
            && (!sections.HasFlag(AccessControlSections.Group) || own.Group == other.GetGroup(sid));
    }

    /// <summary>A user as Windows writes it in descriptors: "LA" for the built-in administrator, say.</summary>
    public static string TextOf(SecurityIdentifier user) =>
        new RawSecurityDescriptor(ControlFlags.None, user, null, null, null)
            .GetSddlForm(AccessControlSections.Owner)["O:".Length..];
}

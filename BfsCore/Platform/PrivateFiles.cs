using System.Security.AccessControl;
using System.Security.Principal;

namespace BfsCore.Platform;

/// <summary>The equivalent of mode 0600 in Windows access control lists.</summary>
[SupportedOSPlatform("windows")]
internal static class PrivateFiles
{
    private const int BufferBytes = 4096;

    /// <summary>Creates a file that only this user may access, from the start.</summary>
    /// <exception cref="IOException">It exists, or cannot be created.</exception>
    public static FileStream Create(string path)
    {
        var security = new FileSecurity();
        security.SetAccessRuleProtection(isProtected: true, preserveInheritance: false);
        security.AddAccessRule(new FileSystemAccessRule(CurrentUser(), FileSystemRights.FullControl,
            AccessControlType.Allow));
        return new FileInfo(path).Create(FileMode.CreateNew, FileSystemRights.Write | FileSystemRights.ReadAttributes,
            FileShare.None, BufferBytes, FileOptions.None, security);
    }

    /// <summary>Whether anybody but this user, the system and administrators may read a file.</summary>
    public static bool OthersMayRead(string path)
    {
        SecurityIdentifier[] trusted =
        [
            CurrentUser(),
            new(WellKnownSidType.LocalSystemSid, null),
            new(WellKnownSidType.BuiltinAdministratorsSid, null),
        ];
        return new FileInfo(path).GetAccessControl(AccessControlSections.Access)
            .GetAccessRules(includeExplicit: true, includeInherited: true, typeof(SecurityIdentifier))
            .Cast<FileSystemAccessRule>()
            .Any(rule => rule.AccessControlType == AccessControlType.Allow
                && (rule.FileSystemRights & FileSystemRights.ReadData) != 0
                && !trusted.Contains((SecurityIdentifier)rule.IdentityReference));
    }

    private static SecurityIdentifier CurrentUser()
    {
        using var identity = WindowsIdentity.GetCurrent();
        return identity.User ?? throw new UnauthorizedAccessException("this process runs as nobody");
    }
}

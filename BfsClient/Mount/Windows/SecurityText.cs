using System.Globalization;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// Converts between a file's owner and mode and a security descriptor in SDDL (learn.microsoft.com, "Security
/// Descriptor String Format"). The descriptor only informs programs; the replicas enforce permissions.
/// </summary>
/// <param name="uid">The uid to which the Windows user is mapped.</param>
/// <param name="userSid">The Windows user's SID.</param>
internal sealed class SecurityText(uint uid, string userSid)
{
    private const string Everyone = "S-1-1-0";
    private const uint GenericRead = 0x12_0089;
    private const uint GenericWrite = 0x12_0116;
    private const uint GenericExecute = 0x12_00A0;
    private const uint All = 0x1F_01FF;
    private const uint DeleteChild = 0x40;

    /// <summary>Delete, change rights, change owner, set attributes: what an owner may always ask for.</summary>
    private const uint OwnerRights = 0xD_0100;

    private const uint ReadData = 1;
    private const uint WriteData = 2;
    private const uint Execute = 0x20;

    private static readonly Dictionary<string, uint> s_rights = new(StringComparer.Ordinal)
    {
        ["GA"] = All,
        ["FA"] = All,
        ["GR"] = GenericRead,
        ["FR"] = GenericRead,
        ["GW"] = GenericWrite,
        ["FW"] = GenericWrite,
        ["GX"] = GenericExecute,
        ["FX"] = GenericExecute,
        ["CC"] = ReadData,
        ["DC"] = WriteData,
        ["WP"] = Execute,
    };

    public string Of(in FileAttributes file)
    {
        bool isDirectory = (file.Mode & ModeBits.TypeMask) == ModeBits.Directory;
        string owner = SidOf(file.Uid);
        string group = GroupSid(file.Gid);
        return $"O:{owner}G:{group}D:P{Allow(file.Mode >> 6, owner, OwnerRights)}{Allow(file.Mode >> 3, group, 0)}"
            + Allow(file.Mode, Everyone, 0);

        string Allow(uint bits, string sid, uint more)
        {
            uint rights = more | ((bits & 4) != 0 ? GenericRead : 0) | ((bits & 1) != 0 ? GenericExecute : 0)
                | ((bits & 2) != 0 ? GenericWrite | (isDirectory ? DeleteChild : 0) : 0);
            return rights == 0 ? "" : string.Create(CultureInfo.InvariantCulture, $"(A;;0x{rights:x};;;{sid})");
        }
    }

    /// <summary>
    /// The permissions that a descriptor gives the file's owner, its group and all others; null if it names none of
    /// them. Programs that replace a file give the new one the old one's descriptor, so a script stays executable on
    /// Linux.
    /// </summary>
    public uint? PermissionsOf(string descriptor, in FileAttributes file)
    {
        string owner = SidOf(file.Uid);
        string group = GroupSid(file.Gid);
        uint mode = 0;
        bool known = false;
        foreach (string entry in descriptor.Split('(').Skip(1))
        {
            string[] parts = entry[..entry.IndexOf(')', StringComparison.Ordinal)].Split(';');
            if (parts is not ["A", var flags, var rights, _, _, var sid, ..]
                || flags.Contains("IO", StringComparison.Ordinal))
            {
                continue;
            }
            uint mask = MaskOf(rights);
            uint bits = ((mask & ReadData) != 0 ? 4u : 0) | ((mask & WriteData) != 0 ? 2u : 0)
                | ((mask & Execute) != 0 ? 1u : 0);
            // Rights of Everyone also apply to the owner and the group.
            uint who = sid switch
            {
                _ when sid == owner => 0x40,
                _ when sid == group => 0x08,
                Everyone or "WD" or "AU" or "BU" => 0x49,
                _ => 0,
            };
            mode |= bits * who;
            known |= who != 0;
        }
        return known ? mode : null;
    }

    private string SidOf(uint fileUid) =>
        fileUid == uid ? userSid : string.Create(CultureInfo.InvariantCulture, $"S-1-22-1-{fileUid}");

    /// <summary>Samba's names for users and groups of Unix, which Windows' programs meet elsewhere too.</summary>
    private static string GroupSid(uint gid) => string.Create(CultureInfo.InvariantCulture, $"S-1-22-2-{gid}");

    private static uint MaskOf(string rights)
    {
        if (rights.StartsWith("0x", StringComparison.OrdinalIgnoreCase))
        {
            return uint.TryParse(rights.AsSpan(2), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture,
                out uint mask) ? mask : 0;
        }
        uint all = 0;
        for (int i = 0; i + 2 <= rights.Length; i += 2)
        {
            all |= s_rights.GetValueOrDefault(rights.Substring(i, 2));
        }
        return all;
    }
}

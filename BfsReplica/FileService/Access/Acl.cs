using System.Buffers.Binary;
using BfsCore;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Access;

/// <summary>
/// An access control list (acl(5)) in Linux's xattr format: version u32, then for each entry tag u16, permissions u16,
/// id u32. Entries are sorted by tag.
/// </summary>
internal readonly ref struct Acl(ReadOnlySpan<byte> value)
{
    private const int HeadBytes = 4;
    private const int EntryBytes = 8;
    private const uint ExpectedVersion = 2;

    private const int Owner = 1;
    private const int User = 2;
    private const int OwningGroup = 4;
    private const int Group = 8;
    private const int Mask = 16;
    private const int Others = 32;

    private readonly ReadOnlySpan<byte> _value = value;

    public static ReadOnlySpan<byte> AccessName => "system.posix_acl_access"u8;
    public static ReadOnlySpan<byte> DefaultName => "system.posix_acl_default"u8;

    public static bool IsName(scoped ReadOnlySpan<byte> name) =>
        name.SequenceEqual(AccessName) || name.SequenceEqual(DefaultName);

    /// <summary>The access ACL of a file. If a damaged inode's flag is wrong, the ACL grants nothing.</summary>
    public static Acl Of(Volume volume, in Inode inode) => new(XattrEntries.ValueOf(volume, inode, AccessName));

    public bool IsEmpty => Count == 0;

    private int Count => (_value.Length - HeadBytes) / EntryBytes;

    /// <summary>Whether the required entries are present, unique and in order.</summary>
    public static bool IsValid(scoped ReadOnlySpan<byte> value)
    {
        if (value.Length < HeadBytes || (value.Length - HeadBytes) % EntryBytes != 0
            || BinaryPrimitives.ReadUInt32LittleEndian(value) != ExpectedVersion)
        {
            return false;
        }
        int tags = 0, last = 0;
        for (int at = HeadBytes; at < value.Length; at += EntryBytes)
        {
            int tag = TagAt(value, at);
            bool mayRepeat = tag is User or Group;
            if (tag is not (Owner or User or OwningGroup or Group or Mask or Others) || PermissionsAt(value, at) > 7
                || (mayRepeat ? tag < last : tag <= last))
            {
                return false;
            }
            (tags, last) = (tags | tag, tag);
        }
        const int needed = Owner | OwningGroup | Others;
        return tags == 0 || ((tags & needed) == needed && ((tags & (User | Group)) == 0 || (tags & Mask) != 0));
    }

    /// <summary>Whether the ACL is equivalent to a mode.</summary>
    public bool IsMinimal => Find(User) < 0 && Find(Group) < 0 && Find(Mask) < 0;

    /// <summary>The corresponding mode bits; the group bits show the mask.</summary>
    public uint Mode => (PermissionsOf(Owner) << 6)
        | (PermissionsOf(Find(Mask) < 0 ? OwningGroup : Mask) << 3) | PermissionsOf(Others);

    /// <summary>Whether the ACL grants a <see cref="Permission"/> to a caller that is neither root nor owner.</summary>
    public bool Grants(scoped in Caller caller, uint owningGroup, uint wanted)
    {
        uint mask = Find(Mask) < 0 ? 7 : PermissionsOf(Mask);
        bool isMember = false, isGranted = false;
        for (int at = HeadBytes; at < _value.Length; at += EntryBytes)
        {
            int tag = TagAt(_value, at);
            uint id = IdAt(at);
            bool grants = (PermissionsAt(_value, at) & mask & wanted) == wanted;
            if (tag == User && id == caller.Uid)
            {
                return grants;
            }
            if ((tag == OwningGroup && caller.InGroup(owningGroup)) || (tag == Group && caller.InGroup(id)))
            {
                (isMember, isGranted) = (true, isGranted || grants);
            }
        }
        return isMember ? isGranted : (PermissionsOf(Others) & wanted) == wanted;
    }

    /// <summary>Whether any user of a limited client may search, with any of the client's groups.</summary>
    public bool LetsSearch(ClientInfo client, uint owningGroup)
    {
        uint mask = Find(Mask) < 0 ? 7 : PermissionsOf(Mask);
        bool byGroup = (PermissionsOf(Others) & 1) != 0;
        for (int at = HeadBytes; at < _value.Length && !byGroup; at += EntryBytes)
        {
            int tag = TagAt(_value, at);
            byGroup = tag is OwningGroup or Group && (PermissionsAt(_value, at) & mask & 1) != 0
                && client.MayUseGroup(tag == Group ? IdAt(at) : owningGroup);
        }
        foreach (uint user in client.AllowedUids)
        {
            if (client.MayActAs(user)
                && (Find(User, user) is >= 0 and var at ? (PermissionsAt(_value, at) & mask & 1) != 0 : byGroup))
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>The short text form of acl(5), with numeric ids. The ACL must be valid.</summary>
    public string ToText()
    {
        List<string> entries = [];
        for (int at = HeadBytes; at < _value.Length; at += EntryBytes)
        {
            string subject = TagAt(_value, at) switch
            {
                Owner => "user:",
                User => $"user:{IdAt(at)}",
                OwningGroup => "group:",
                Group => $"group:{IdAt(at)}",
                Mask => "mask:",
                _ => "other:",
            };
            uint permissions = PermissionsAt(_value, at);
            entries.Add($"{subject}:" + string.Concat("rwx".Select((c, i) => (permissions & (4 >> i)) != 0 ? c : '-')));
        }
        return string.Join(',', entries);
    }

    private uint IdAt(int at) => BinaryPrimitives.ReadUInt32LittleEndian(_value[(at + 4)..]);

    /// <summary>Applies a mode to the owner, mask and other entries.</summary>
    public static void SetMode(Span<byte> value, uint mode)
    {
        int group = new Acl(value).Find(Mask) < 0 ? OwningGroup : Mask;
        for (int at = HeadBytes; at < value.Length; at += EntryBytes)
        {
            int tag = TagAt(value, at);
            if (tag is Owner or Others || tag == group)
            {
                uint permissions = tag switch { Owner => mode >> 6, Others => mode, _ => mode >> 3 };
                BinaryPrimitives.WriteUInt16LittleEndian(value[(at + 2)..], (ushort)(permissions & 7));
            }
        }
    }

    /// <summary>Takes all but these permissions from the file's group. Named users and groups keep theirs.</summary>
    public static void RestrictOwningGroup(Span<byte> value, uint permissions)
    {
        int at = new Acl(value).Find(OwningGroup);
        BinaryPrimitives.WriteUInt16LittleEndian(value[(at + 2)..], (ushort)(PermissionsAt(value, at) & permissions));
    }

    private int Find(int tag, uint? id = null)
    {
        for (int at = HeadBytes; at < _value.Length; at += EntryBytes)
        {
            if (TagAt(_value, at) == tag && (id is null || IdAt(at) == id))
            {
                return at;
            }
        }
        return -1;
    }

    private uint PermissionsOf(int tag) => Find(tag) is > 0 and var at ? PermissionsAt(_value, at) : 0;

    private static int TagAt(scoped ReadOnlySpan<byte> value, int at) =>
        BinaryPrimitives.ReadUInt16LittleEndian(value[at..]);

    private static uint PermissionsAt(scoped ReadOnlySpan<byte> value, int at) =>
        BinaryPrimitives.ReadUInt16LittleEndian(value[(at + 2)..]);
}

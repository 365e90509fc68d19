using System.Text;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <summary>
/// Decrypts the entries of the encrypted directories that recovery keys open. Other encrypted entries get their marks,
/// so that they can be decrypted later (docs/internals/encryption.md, "Marks").
/// </summary>
/// <param name="live">Has the last keyrings, which open a snapshot after its recovery key was replaced.</param>
/// <param name="onProblem">Is told what the last entry lacks.</param>
internal sealed class EntryDecryptor(IReadOnlyList<RecoveryKey> recoveryKeys, Volume live, Action<string> onProblem)
{
    private readonly Dictionary<uint, KeyChain> _keys = [];
    private readonly HashSet<RecoveryKey> _used = [];
    private readonly Stack<OpenDirectory> _open = new();

    // The new paths of the files that have several names, by their stored paths.
    private readonly Dictionary<string, byte[]> _linked = [];

    /// <summary>Names the directories that stay encrypted.</summary>
    public List<string> Notes { get; } = [];

    /// <summary>The index of a recovery key that has opened nothing; null if there is none.</summary>
    public int? UnusedKey => recoveryKeys.Index().Where(key => !_used.Contains(key.Item)).Select(key => (int?)key.Index)
        .FirstOrDefault();

    /// <param name="entries">Each directory before its entries, depth first.</param>
    public IEnumerable<DriveEntry> Decrypt(IEnumerable<DriveEntry> entries)
    {
        foreach (DriveEntry stored in entries)
        {
            EncryptionMark mark = stored.Inode.Encryption;
            KeyChain? keys = mark.IsRoot ? Open(stored) : _keys.GetValueOrDefault(mark.Keyring);
            DriveEntry entry = Place(stored, mark.Exists ? keys : null);
            if (!mark.Exists || entry.LinkTo is not null)
            {
                yield return entry;
            }
            else if (keys is null)
            {
                (byte[], byte[]) attribute = (EncryptionMark.ArchiveName.ToArray(), mark.ToArchive());
                yield return entry with { Xattrs = [.. entry.Xattrs, attribute] };
            }
            else
            {
                using FileCipher cipher = new(mark.Salt);
                entry = Decrypt(entry, cipher, keys);
                yield return entry;
                if (entry.Decryptor?.TakeFailedBlocks() is > 0 and var failed)
                {
                    onProblem($"{failed} blocks were written as zeros: they cannot be decrypted");
                }
            }
        }
    }

    private static string TextOf(ReadOnlySpan<byte> bytes) => Encoding.Latin1.GetString(bytes);

    private static bool IsKeyring(byte[] name) => KeyringLayout.AttributeName.SequenceEqual(name);

    private KeyChain? Open(DriveEntry root)
    {
        EncryptionMark mark = root.Inode.Encryption;
        var keyring = Keyring.Parse(root.Xattrs.FirstOrDefault(attribute => IsKeyring(attribute.Name)).Value);
        foreach (RecoveryKey recovery in recoveryKeys)
        {
            if ((keyring?.Open(mark, recovery) ?? SuccessorOf(keyring, mark)?.Open(mark, recovery)) is { } keys)
            {
                _used.Add(recovery);
                return _keys[mark.Keyring] = keys;
            }
        }
        _keys.Remove(mark.Keyring);
        Notes.Add($"{PrintableName.OfPath(root.Path)} is encrypted, and stays so in the archive; --decrypt takes its "
            + "recovery key");
        return null;
    }

    /// <param name="keyring">Null if it is damaged; the copy in the table then takes its place.</param>
    private Keyring? SuccessorOf(Keyring? keyring, in EncryptionMark mark)
    {
        try
        {
            return Keyring.Parse(live.Keyrings.Successor(mark, keyring is null ? default : keyring.Layout).Bytes);
        }
        catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
        {
            return null;
        }
    }

    /// <summary>Gives an entry the path that its directories have in the archive, and its own plain name.</summary>
    private DriveEntry Place(DriveEntry stored, KeyChain? keys)
    {
        if (_keys.Count == 0 && _open.Count == 0 && _linked.Count == 0)
        {
            return stored;
        }
        if (stored.IsLostAndFound)
        {
            _open.Clear();
            return stored;
        }
        int slash = Array.LastIndexOf(stored.Path, (byte)'/');
        while (_open.TryPeek(out OpenDirectory? top)
            && !stored.Path.AsSpan(0, Math.Max(slash, 0)).SequenceEqual(top.StoredPath))
        {
            _open.Pop();
        }
        byte[] path = stored.Path;
        if (_open.TryPeek(out OpenDirectory? parent))
        {
            byte[] name = NameIn(parent, stored.Path[(slash + 1)..]);
            path = parent.Path.Length == 0 ? name : [.. parent.Path, (byte)'/', .. name];
        }
        if (stored.Inode.IsDirectory && (keys is not null || parent is not null))
        {
            _open.Push(new OpenDirectory(stored.Path, path, stored.Inode.Encryption, keys));
        }
        if (stored is { LinkTo: null, Inode: { IsDirectory: false, Nlink: > 1 } } && parent is not null)
        {
            _linked[TextOf(stored.Path)] = path;
        }
        return stored with
        {
            Path = path,
            LinkTo = stored.LinkTo is { } first ? _linked.GetValueOrDefault(TextOf(first), first) : null,
        };
    }

    private byte[] NameIn(OpenDirectory directory, byte[] stored)
    {
        byte[]? name = directory.Keys is null || StoredName.IsOfRestore(stored) ? stored
            : directory.Keys.DecryptName(directory.Mark, stored);
        // A symbolic link and a directory of one name would let an extraction write anywhere.
        if (name is not null && directory.Names.Add(TextOf(name)))
        {
            return name;
        }
        onProblem(name is null ? "its name cannot be decrypted" : "its directory has its name twice");
        do
        {
            name = Encoding.ASCII.GetBytes(FormattableString.Invariant($"unnamed.{++directory.Unnamed}"));
        }
        while (!directory.Names.Add(TextOf(name)));
        return name;
    }

    private DriveEntry Decrypt(DriveEntry entry, FileCipher cipher, KeyChain keys)
    {
        // Of two forms of an attribute, the later key's counts.
        Dictionary<string, (byte[] Name, byte[] Value)> xattrs = [];
        foreach ((byte[] name, byte[] value) in entry.Xattrs.OrderBy(attribute =>
            StoredName.KeyOfAttribute(attribute.Name)))
        {
            (byte[] Name, byte[] Value)? plain =
                name.AsSpan().StartsWith(StoredName.AttributePrefix) ? cipher.DecryptAttribute(keys, name, value)
                    : (name, value);
            if (plain is null)
            {
                onProblem("an extended attribute was left out: it cannot be decrypted");
                entry = entry with { IsDamaged = true };
            }
            else if (!IsKeyring(name))
            {
                xattrs[TextOf(plain.Value.Name)] = plain.Value;
            }
        }
        entry = entry with { Xattrs = [.. xattrs.Values] };
        if (!entry.Inode.IsSymlink)
        {
            return entry.Inode.IsRegular ? entry with { Decryptor = new BlockDecryptor(cipher, keys) } : entry;
        }
        if (cipher.DecryptLink(keys, entry.Content) is { } target)
        {
            return entry with { Content = target };
        }
        onProblem("the link's target cannot be decrypted");
        return entry with { Content = "undecryptable"u8.ToArray(), IsDamaged = true };
    }

    /// <param name="Keys">Null if its names are not decrypted.</param>
    private sealed record OpenDirectory(byte[] StoredPath, byte[] Path, EncryptionMark Mark, KeyChain? Keys)
    {
        public HashSet<string> Names { get; } = [];

        public int Unnamed { get; set; }
    }
}

using System.Text;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsTests.Encrypted;

/// <summary>Reads the live drive from the replicas' state with the recovery keys alone, past all mounts.</summary>
internal sealed class DriveAudit
{
    private readonly DriveService _service;
    private readonly Func<string, RecoveryKey> _recoveryKeyOf;

    /// <param name="recoveryKeyOf">By the identity of an encrypted directory.</param>
    public DriveAudit(DriveService service, Func<string, RecoveryKey> recoveryKeyOf)
    {
        _service = service;
        _recoveryKeyOf = recoveryKeyOf;
        Visit("", FileHandle.Root.Inode, keys: null, nameKey: 0);
    }

    /// <param name="NameKey">The key of its name; null if that is plain.</param>
    /// <param name="BlockKeys">Those of its blocks.</param>
    public sealed record Entry(FileHandle Handle, DirectoryKey? NameKey, DirectoryKey[] BlockKeys);

    public DriveModel Found { get; } = new();

    public Dictionary<string, Entry> Entries { get; } = [];

    /// <summary>By identity.</summary>
    public Dictionary<string, (Keyring Keyring, KeyChain Keys)> Keyrings { get; } = [];

    private Volume Volume => _service.Volume;

    public static string IdentityOf(in EncryptionMark mark) => Convert.ToHexStringLower(mark.Identity());

    private void Visit(string path, uint number, KeyChain? keys, int nameKey)
    {
        Inode inode = Volume.PeekInode(number);
        Entries.Add(path, new Entry(Volume.HandleOf(number), keys?.Find(nameKey), []));
        if (inode.IsRegular)
        {
            ReadFile(path, inode, keys);
            return;
        }
        if (inode.Encryption.IsRoot)
        {
            string identity = IdentityOf(inode.Encryption);
            Keyring keyring = Keyring.Parse(XattrEntries.KeyringOf(Volume, inode).Bytes)!;
            keys = keyring.Open(inode.Encryption, _recoveryKeyOf(identity));
            Assert.True(keys is not null, $"the recovery key does not open {path}");
            Assert.True(Keyrings.TryAdd(identity, (keyring, keys)), $"{path} is a second copy");
            Found.SetRoot(path, identity);
        }
        else if (path.Length > 0)
        {
            Found.AddDirectory(path);
        }
        for (NameCursor at = default; _service.Directories.EntryAt(inode, at) is { } entry; at = entry.Next)
        {
            byte[]? name = keys is null ? entry.Name : keys.DecryptName(inode.Encryption, entry.Name);
            Assert.True(name is not null, $"the recovery key does not open a name in {path}");
            Visit($"{path}/{Encoding.UTF8.GetString(name)}", entry.Inode, keys, StoredName.KeyOf(entry.Name));
        }
    }

    private void ReadFile(string path, in Inode inode, KeyChain? keys)
    {
        byte[] stored = new byte[inode.Size];
        new FileContent(Volume, new BlockReclaimer(Volume)).Read(inode, 0, stored);
        if (keys is null)
        {
            Found.SetFile(path, Encoding.UTF8.GetString(stored));
            return;
        }
        using FileCipher cipher = new(inode.Encryption.Salt);
        byte[][] blocks = [.. stored.Chunk(EncryptedBlocks.StoredBytes)];
        byte[] plain = new byte[blocks.Length * EncryptedBlocks.PlainBytes];
        foreach ((int index, byte[] block) in blocks.Index())
        {
            Span<byte> part = plain.AsSpan(index * EncryptedBlocks.PlainBytes, EncryptedBlocks.PlainBytes);
            Assert.True(cipher.TryDecrypt(keys, (ulong)index, block, part), $"the recovery key does not open {path}");
        }
        Found.SetFile(path, Encoding.UTF8.GetString(plain, 0, (int)EncryptedBlocks.PlainSize(inode.Size)));
        Entries[path] = Entries[path] with { BlockKeys = [.. blocks.Select(block => keys[FileCipher.KeyOf(block)])] };
    }
}

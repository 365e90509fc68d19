using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using BfsSim.Services;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsSim.Combined;

/// <summary>
/// Decrypts the live drive at each entry of the <see cref="Ledger"/>. All names and blocks below an encrypted directory
/// are ciphertext that a mount can find and decrypt, and no encrypted file is elsewhere. A keyring loses no key, and a
/// conditional write replaces only the version that it was made from.
/// </summary>
internal sealed class EncryptionChecker(Ledger ledger, SharedKeys keys)
{
    private readonly Dictionary<ulong, Findings> _findings = new() { [ledger.Root.Id] = new Findings() };

    private sealed class Findings
    {
        /// <summary>Of each root.</summary>
        public Dictionary<FileHandle, int> KeyCounts { get; } = [];

        /// <summary>The version of each block, and the one that its plaintext names.</summary>
        public Dictionary<(FileHandle File, ulong Index), (UInt128 Version, UInt128 MadeFrom)> Blocks { get; } = [];

        public HashSet<FileHandle> Files { get; } = [];
    }

    /// <summary>Call right after a replica has executed the entry.</summary>
    public void Executed(LedgerEntry entry, DriveService service, ReadOnlySpan<byte> operation)
    {
        if (_findings.ContainsKey(entry.Id))
        {
            return;
        }
        Findings before = _findings[entry.Parent!.Id], after = new();
        CheckFile(service, FileHandle.Root.Inode, after);
        foreach ((FileHandle root, int count) in after.KeyCounts)
        {
            SimulationException.Require(count >= before.KeyCounts.GetValueOrDefault(root),
                $"{entry} takes a key from the keyring of inode {root.Inode}");
        }
        if ((FileOp)new WireReader(operation).U16() == FileOp.WriteBlocks)
        {
            CheckConditions(entry, before, after);
        }
        _findings[entry.Id] = after;
    }

    private static void CheckConditions(LedgerEntry entry, Findings before, Findings after)
    {
        foreach (((FileHandle file, ulong index), (UInt128 version, UInt128 madeFrom)) in after.Blocks)
        {
            UInt128 former = before.Blocks.GetValueOrDefault((file, index)).Version;
            SimulationException.Require(version == former || madeFrom == former,
                $"{entry} overwrites a version of block {index} of inode {file.Inode} that its client has not seen");
        }
    }

    private void CheckFile(DriveService service, uint number, Findings found)
    {
        Inode inode = service.Volume.PeekInode(number);
        FileHandle handle = new(number, inode.Generation);
        if (inode.Encryption.IsRoot)
        {
            found.KeyCounts[handle] = KeyCountOf(service.Volume, inode);
        }
        if (inode.IsDirectory)
        {
            CheckEntries(service, inode, found);
        }
        else if (inode is { IsEncrypted: true, IsRegular: true } && found.Files.Add(handle))
        {
            CheckBlocks(service.Volume, handle, inode, found);
        }
    }

    /// <summary>A restore makes a root first, and adds its keyring later.</summary>
    private int KeyCountOf(Volume volume, in Inode root)
    {
        ReadOnlySpan<byte> keyring = XattrEntries.ValueOf(volume, root, KeyringLayout.AttributeName);
        int count = keyring.IsEmpty ? 0 : new KeyringLayout(keyring).Keys;
        SimulationException.Require(count == 0 || keyring.SequenceEqual(keys.KeyringWith(count)),
            "a keyring is damaged");
        return count;
    }

    private void CheckEntries(DriveService service, Inode directory, Findings found)
    {
        List<(uint Number, byte[] Name)> entries = [];
        service.Directories.Visit(directory, 0, ref entries,
            static (ref List<(uint, byte[])> all, ulong _, uint number, scoped ReadOnlySpan<byte> name) =>
            {
                all.Add((number, name.ToArray()));
                return true;
            });
        foreach ((uint number, byte[] name) in entries)
        {
            EncryptionMark mark = service.Volume.PeekInode(number).Encryption;
            bool isInside = mark is { Exists: true, IsRoot: false };
            SimulationException.Require(isInside == directory.IsEncrypted,
                $"inode {number} has crossed the boundary of an encrypted directory");
            SimulationException.Require(!isInside || StoredName.IsOfRestore(name) || CanFind(directory, name),
                $"inode {number} has a name that no mount can find");
            CheckFile(service, number, found);
        }
    }

    /// <summary>A lookup tries the keys from the directory's first to its present one.</summary>
    private bool CanFind(in Inode directory, byte[] name) =>
        keys.Chain.DecryptName(directory.Encryption, name) is not null
        && StoredName.KeyOf(name) >= directory.Encryption.FirstKey
        && StoredName.KeyOf(name) <= directory.Encryption.Key;

    private void CheckBlocks(Volume volume, FileHandle file, in Inode inode, Findings found)
    {
        using var cipher = new FileCipher(inode.Encryption.Salt);
        var content = new FileContent(volume, new BlockReclaimer(volume));
        byte[] buffer = new byte[StoredBytes], text = new byte[PlainBytes];
        for (ulong index = 0; index * StoredBytes < inode.Size; index++)
        {
            Span<byte> block = buffer.AsSpan(0, (int)Math.Min(StoredBytes, inode.Size - (index * StoredBytes)));
            content.Read(inode, index * StoredBytes, block);
            SimulationException.Require(cipher.TryDecrypt(keys.Chain, index, block, text),
                $"block {index} of inode {file.Inode} cannot be decrypted");
            if (FileCipher.KeyOf(block) != 0)
            {
                found.Blocks[(file, index)] = (VersionOf(block), VersionOf(text));
            }
        }
    }
}

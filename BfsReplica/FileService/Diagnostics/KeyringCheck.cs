using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>Compares the <see cref="KeyringTable"/> with the roots of the encrypted directories.</summary>
internal sealed class KeyringCheck(Volume volume, BlockCheck blocks, Inconsistencies problems)
{
    private const string What = "the table of keyrings";

    private readonly HashSet<FileHandle> _recorded = [];
    private bool _isComplete;

    /// <summary>Call first.</summary>
    public void ReadTable()
    {
        long found = problems.Count, page = volume.Super.Annex[(int)AnnexPage.Keyrings];
        if (page != 0 && !blocks.Reference("the annex", page, Reach.Wide))
        {
            return;
        }
        KeyringTable table = volume.Keyrings;
        blocks.Reference(What, table.Files.Records);
        blocks.Reference(What, table.Files.Copies);
        for (int index = 0; index < table.Count && problems.Count == found; index++)
        {
            if (table[index] is { IsLive: true } record && !(_recorded.Add(record.Root) && Describes(record, index)))
            {
                problems.Add($"{What} differs from inode {record.Root.Inode}");
            }
        }
        _isComplete = problems.Count == found && KeyringScan.IsComplete(volume);
    }

    public void Check(uint number, in Inode inode)
    {
        if (_isComplete && inode is { Encryption.IsRoot: true, Nlink: > 0, HasXattrs: true }
            && !_recorded.Contains(new FileHandle(number, inode.Generation)))
        {
            Inode root = inode;
            problems.Try($"inode {number}", () =>
            {
                if (XattrEntries.KeyringOf(volume, root).IsWellFormed)
                {
                    problems.Add($"{What} lacks inode {number}");
                }
            });
        }
    }

    private bool Describes(in KeyringRecord record, int index) =>
        volume.InodeExists(record.Root.Inode) && volume.IsLive(record.Root)
        && volume.PeekInode(record.Root.Inode) is var root && record.IsOf(root.Encryption)
        && XattrEntries.KeyringOf(volume, root).Bytes.SequenceEqual(volume.Keyrings.KeyringAt(index).Bytes);
}

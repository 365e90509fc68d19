using System.Runtime.InteropServices;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsReplica.FileService.Storage;

/// <summary>What the <see cref="KeyringTable"/> knows of one encrypted directory: 32 bytes.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct KeyringRecord
{
    /// <summary>With <see cref="Identifier"/>, the root's identity.</summary>
    public ulong Salt;
    public FileHandle Root;
    public uint Identifier;

    /// <summary>Once the root is removed, only snapshots of earlier epochs contain it.</summary>
    public uint RemovedEpoch;
    public ushort KeyringBytes;
    public bool IsLive;

    /// <summary>How many keys it had when this cluster was founded on an earlier one's drive; otherwise 0.</summary>
    public byte InheritedKeys;
    private readonly uint _unused;

    public readonly bool IsOf(in EncryptionMark mark) => Identifier == mark.Keyring && Salt == mark.Salt;
}

/// <summary>The <see cref="KeyringTable"/>'s page of the <see cref="Annex"/>.</summary>
[StructLayout(LayoutKind.Sequential)]
internal struct KeyringFiles
{
    public SystemFile Records;

    /// <summary>A block with the keyring for each record.</summary>
    public SystemFile Copies;
    public int Count;

    /// <summary>An upgrade or a restore has met more encrypted directories than there are records.</summary>
    public bool HasOverflowed;
}

/// <summary>
/// Lists the drive's encrypted directories, with a copy of each keyring. The record of a removed directory stays while
/// a snapshot may contain it. So a restore brings the directory back with its last keyring, and never undoes a grant,
/// a revocation or a key.
/// </summary>
/// <remarks>Invariant: after the <see cref="KeyringScan"/>, each root with a keyring has one live record.</remarks>
internal sealed class KeyringTable(Volume volume)
{
    public const int MaxRecords = 4096;

    /// <summary>For a record: the page of the annex, and in each file a block with its indirect ones.</summary>
    public const int MaxNewBlocks = 1 + (2 * (1 + BlockMap.MaxIndirect));

    private static readonly KeyringFiles s_empty;

    public ref readonly KeyringFiles Files => ref Annex.Read(volume, AnnexPage.Keyrings) is { IsEmpty: false } page
        ? ref MemoryMarshal.AsRef<KeyringFiles>(page) : ref s_empty;

    public int Count => Math.Clamp(Files.Count, 0, MaxRecords);

    public KeyringRecord this[int index] => Files.Records.Get<KeyringRecord>(volume, index);

    public KeyringLayout KeyringAt(int index)
    {
        ReadOnlySpan<byte> block = Files.Copies.Get<KeyringCopy>(volume, index);
        return new KeyringLayout(block[..Math.Min(this[index].KeyringBytes, block.Length)]);
    }

    public bool HasLive(FileHandle root) => FindLive(root) >= 0;

    /// <summary>The live roots of one identity. A restore that copies a root has two until it ends.</summary>
    public IEnumerable<FileHandle> RootsOf(EncryptionMark mark) => Enumerable.Range(0, Count)
        .Select(index => this[index]).Where(record => record.IsLive && record.IsOf(mark)).Select(record => record.Root);

    /// <summary>The last keyring that has all keys of a snapshot's; not well-formed if none is known.</summary>
    public KeyringLayout Successor(in EncryptionMark mark, scoped KeyringLayout earlier)
    {
        KeyringLayout last = default;
        for (int index = 0; index < Count; index++)
        {
            if (this[index].IsOf(mark) && KeyringAt(index) is { IsWellFormed: true } known && known.Continues(earlier)
                && (!last.IsWellFormed || (known.Keys, known.Serial).CompareTo((last.Keys, last.Serial)) > 0))
            {
                last = known;
            }
        }
        return last;
    }

    /// <returns>EEXIST if a directory has this identifier, and EMLINK if the table is full.</returns>
    public Errno CheckNew(in EncryptionMark mark)
    {
        bool hasRoom = Count < MaxRecords;
        for (int index = 0; index < Count; index++)
        {
            KeyringRecord record = this[index];
            if (!IsFree(record) && record.Identifier == mark.Keyring)
            {
                return Errno.EEXIST;
            }
            hasRoom |= IsFree(record);
        }
        return hasRoom ? Errno.Ok : Errno.EMLINK;
    }

    /// <summary>Unless the root has a record, the caller has checked the space for one.</summary>
    public void Store(FileHandle root, in EncryptionMark mark, scoped KeyringLayout keyring)
    {
        BfsAssert.That(keyring.IsWellFormed);
        int index = PlaceFor(root, mark);
        ref KeyringFiles files = ref ChangeFiles();
        if (index == MaxRecords)
        {
            files.HasOverflowed = true;
            return;
        }
        byte inherited = InheritedKeysOf(mark);
        files.Count = Math.Max(Count, index + 1);
        files.Records.Change<KeyringRecord>(volume, index) = new KeyringRecord
        {
            Salt = mark.Salt,
            Root = root,
            Identifier = mark.Keyring,
            KeyringBytes = (ushort)keyring.Bytes.Length,
            IsLive = true,
            InheritedKeys = inherited,
        };
        keyring.Bytes.CopyTo(files.Copies.Change<KeyringCopy>(volume, index));
    }

    /// <summary>
    /// For a new cluster. Its state may be a backup, after which the old cluster has granted these keys to further
    /// clients. A keyring without room for another key is left out, because it could take no more writes.
    /// </summary>
    public void Inherit()
    {
        for (int index = 0; index < Count; index++)
        {
            if (KeyringAt(index) is { IsWellFormed: true } keyring
                && keyring.Keys + keyring.Grants < KeyringLayout.MaxEntries)
            {
                ChangeFiles().Records.Change<KeyringRecord>(volume, index).InheritedKeys = (byte)keyring.Keys;
            }
        }
    }

    /// <inheritdoc cref="KeyringRecord.InheritedKeys"/>
    public byte InheritedKeysOf(in EncryptionMark mark)
    {
        byte most = 0;
        for (int index = 0; index < Count; index++)
        {
            KeyringRecord record = this[index];
            most = record.IsOf(mark) ? Math.Max(most, record.InheritedKeys) : most;
        }
        return most;
    }

    public void NoteRemoved(FileHandle root)
    {
        if (FindLive(root) is >= 0 and var index)
        {
            ref KeyringRecord record = ref ChangeFiles().Records.Change<KeyringRecord>(volume, index);
            record.IsLive = false;
            record.RemovedEpoch = volume.Super.Snapshots.Epoch;
        }
    }

    private ref KeyringFiles ChangeFiles() =>
        ref MemoryMarshal.AsRef<KeyringFiles>(Annex.Change(volume, AnnexPage.Keyrings));

    private bool IsFree(in KeyringRecord record) => !record.IsLive && OldestEpoch() >= record.RemovedEpoch;

    private uint OldestEpoch() =>
        volume.Catalog.After(-1) is >= 0 and var oldest ? volume.Catalog[oldest].Epoch : uint.MaxValue;

    /// <returns>-1 if the root has no record.</returns>
    private int FindLive(FileHandle root)
    {
        int index = Count - 1;
        while (index >= 0 && !(this[index].IsLive && this[index].Root == root))
        {
            index--;
        }
        return index;
    }

    /// <summary>The root's record, else that of its removed predecessor, else a free or a new one.</summary>
    private int PlaceFor(FileHandle root, in EncryptionMark mark)
    {
        if (FindLive(root) is >= 0 and var own)
        {
            return own;
        }
        int free = Count;
        for (int index = Count - 1; index >= 0; index--)
        {
            KeyringRecord record = this[index];
            if (!record.IsLive && record.IsOf(mark))
            {
                return index;
            }
            if (IsFree(record))
            {
                free = index;
            }
        }
        return free;
    }

    [InlineArray(Volume.BlockBytes)]
    private struct KeyringCopy
    {
        private byte _first;
    }
}

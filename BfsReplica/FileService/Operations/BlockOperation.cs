using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// WriteBlocks: replaces blocks of an encrypted file, on condition that they are as the mount last saw them
/// (docs/internals/encryption.md, "Writing").
/// </summary>
internal sealed class BlockOperation(Volume volume, HandleResolver handles, FileContent content, WriteScope scope,
    AttributeOperations attributes, BlockTurns turns)
{
    private const int ConditionBytes = sizeof(ulong) + 16;

    private ref struct Arguments
    {
        public byte Flags;
        public ulong ExpectedSize;

        /// <summary>Not 0: the blocks have the plaintext that the file has at this change time.</summary>
        public long UnchangedNanos;

        /// <summary>Of a truncation, which follows the write.</summary>
        public NewAttributes Attributes;
        public ReadOnlySpan<byte> Conditions;
        public ReadOnlySpan<byte> Data;
    }

    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    public static bool Truncates(WireReader arguments)
    {
        arguments.Bytes(FileHandle.SizeBytes + sizeof(byte) + sizeof(ulong) + sizeof(long));
        return NewAttributes.Read(ref arguments).Sets(SetAttrMask.Size);
    }

    public Errno WriteBlocks(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        Arguments a = default;
        (a.Flags, a.ExpectedSize, a.UnchangedNanos) = (reader.U8(), reader.U64(), reader.I64());
        a.Attributes = NewAttributes.Read(ref reader);
        a.Conditions = reader.Bytes(reader.U8() * ConditionBytes);
        int count = reader.U8();
        Span<(ulong Offset, int Bytes)> parts = stackalloc (ulong, int)[FileLimits.MaxParts];
        if (!reader.Ok || count > MaxPerOperation
            || (count > 0 && !WriteOperations.TryReadParts(ref reader, parts, count, out a.Data))
            || !IsValid(a, parts[..count]))
        {
            return Errno.EINVAL;
        }
        Errno status = handles.ResolveToChange(handle, caller, out uint number);
        if (status == Errno.Ok)
        {
            status = Check(number, a, caller, ref body);
        }
        if (status == Errno.ECHANGED && (a.Flags & TurnFlag) != 0)
        {
            turns.Ask(number, caller);
        }
        ReadOnlySpan<byte> data = a.Data;
        for (int i = 0; i < count && status == Errno.Ok; i++)
        {
            status = Write(number, parts[i].Offset, data[..parts[i].Bytes], a, caller);
            data = data[parts[i].Bytes..];
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        turns.End(number, caller);
        if (a.Attributes.Sets(SetAttrMask.Size))
        {
            attributes.Apply(number, a.Attributes, caller);
        }
        return volume.WithAttributes(number, ref body);
    }

    private static bool IsValid(in Arguments a, scoped ReadOnlySpan<(ulong Offset, int Bytes)> parts)
    {
        foreach ((ulong offset, int bytes) in parts)
        {
            if (!EncryptionRules.IsAligned(offset) || bytes == 0 || bytes % StoredBytes is > 0 and <= HeaderBytes)
            {
                return false;
            }
        }
        // The new size is checked before the write, so it must need no space after it.
        bool endsFile = parts.IsEmpty || (parts is [{ Bytes: <= StoredBytes } last]
            && last.Offset + (ulong)last.Bytes == a.Attributes.Size);
        bool truncates = a.Attributes.Sets(SetAttrMask.Size) && !a.Attributes.Sets(SetAttrMask.Uid) && endsFile;
        return (a.Flags & ~(WriteOperations.KeepSetIdsFlag | TurnFlag)) == 0
            && a.Conditions.Length <= MaxPerOperation * ConditionBytes
            && (a.Attributes.Mask == SetAttrMask.None || truncates);
    }

    private Errno Check(uint number, scoped in Arguments a, scoped in Caller caller, ref WireWriter body)
    {
        ref readonly Inode inode = ref volume.GetInode(number);
        if (WriteScope.CheckRights(inode, inode.Size, length: 0, caller) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        if (!inode.IsEncrypted)
        {
            return Errno.EINVAL;
        }
        if (a.UnchangedNanos != 0 && a.UnchangedNanos != inode.CtimeNanos)
        {
            return Errno.EBUSY;
        }
        // The replicas cannot see that the plaintext is the same, so only the owner is believed.
        if (a.UnchangedNanos != 0
            && !(caller.Owns(inode) && caller.MayKeepSetIds(inode) && (!inode.HasCapabilities || caller.IsPrivileged)))
        {
            return Errno.EPERM;
        }
        // A holder has confirmed its write already, and a rewrite does not repeat itself.
        bool mustYield = !caller.IsWriteBack && a.UnchangedNanos == 0 && turns.IsAnothers(number, caller);
        if (mustYield || (a.ExpectedSize != AnySize && a.ExpectedSize != inode.Size))
        {
            return ReportChange(inode, inode.Size / StoredBytes, ref body);
        }
        for (WireReader conditions = new(a.Conditions); conditions.Remaining > 0;)
        {
            ulong index = conditions.U64();
            if (index >= BlockMap.MaxBlocks)
            {
                return Errno.EFBIG;
            }
            if (VersionAt(inode, index) != VersionOf(conditions.Bytes(16)))
            {
                return ReportChange(inode, index, ref body);
            }
        }
        return a.Attributes.Sets(SetAttrMask.Size) ? attributes.Check(inode, a.Attributes, caller) : Errno.Ok;
    }

    private static int BytesAt(in Inode inode, ulong index) =>
        (int)Math.Min(StoredBytes, inode.Size - Math.Min(inode.Size, index * StoredBytes));

    private bool IsInChunk(in Inode inode, ulong index) =>
        content.Chunks.Shows(inode, index * StoredBytes, (index * StoredBytes) + (ulong)BytesAt(inode, index));

    private UInt128 VersionAt(in Inode inode, ulong index)
    {
        if (IsInChunk(inode, index))
        {
            return VersionOf(content.Chunks.Describe(inode, ChunkWindows.WindowOf(index * StoredBytes)).Chunk);
        }
        Span<byte> start = stackalloc byte[Math.Min(HeaderBytes, BytesAt(inode, index))];
        if (!start.IsEmpty)
        {
            content.Read(inode, index * StoredBytes, start);
        }
        return VersionOf(start);
    }

    /// <summary>With the block in the reply, a mount that has lost a race is no slower than the winner.</summary>
    private Errno ReportChange(in Inode inode, ulong index, ref WireWriter body)
    {
        bool isInChunk = IsInChunk(inode, index);
        body.U64(inode.Size);
        body.I64(inode.CtimeNanos);
        body.U64(index);
        body.U8(isInChunk ? (byte)0 : (byte)1);
        if (!isInChunk && BytesAt(inode, index) is > 0 and var length)
        {
            content.Read(inode, index * StoredBytes, body.Reserve(length));
        }
        return Errno.ECHANGED;
    }

    private Errno Write(uint number, ulong offset, ReadOnlySpan<byte> data, scoped in Arguments a,
        scoped in Caller caller)
    {
        ref readonly Inode before = ref volume.GetInode(number);
        ulong end = offset + (ulong)data.Length;
        bool appends = a.ExpectedSize != AnySize && offset / StoredBytes == before.Size / StoredBytes
            && end > before.Size;
        bool shortens = a.Attributes.Sets(SetAttrMask.Size) && end < before.Size
            && VersionAt(before, offset / StoredBytes) != 0;
        Errno status = shortens ? scope.CheckCut(before, offset, data.Length, caller)
            : scope.Check(before, offset, data.Length, caller, appends);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref Inode inode = ref scope.Begin(number, out uint blocksBefore);
        content.Write(ref inode, offset, data);
        // A block comes either from a chunk or from a page. The write has allocated the mask.
        content.Chunks.Hide(ref inode, end, (end + StoredBytes - 1) / StoredBytes * StoredBytes);
        if (a.UnchangedNanos != 0)
        {
            scope.EndUnchanged(ref inode, blocksBefore, caller);
        }
        else
        {
            scope.End(number, ref inode, blocksBefore, (a.Flags & WriteOperations.KeepSetIdsFlag) != 0, caller);
        }
        return Errno.Ok;
    }
}

using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>The result of a Delegate.</summary>
/// <param name="TimeNanos">A change time that no inode exceeds.</param>
/// <param name="Flags">The flag bits, which the reply packs into the field of the free blocks.</param>
/// <param name="RecallPart">The lease part that signals recalls of a partial delegation; else null.</param>
/// <param name="Granted">Of a partial delegation: not 0 for each listed inode that it now holds.</param>
internal sealed record DelegationGrant(long TimeNanos, ulong Blocks, ulong Flags, long ShiftNanos, uint? RecallPart,
    byte[] Granted, List<FileHandle> Reserved)
{
    private const ulong AllFlags =
        FileLimits.HasQuotas | FileLimits.HasShift | FileLimits.HasFencing | DelegationWire.IsPartial;

    public bool HasQuotas => (Flags & FileLimits.HasQuotas) != 0;

    /// <summary>Encodes the Delegate.</summary>
    /// <param name="reserve">How many inodes to reserve.</param>
    public static byte[] Request(in Credentials self, int reserve, DelegationRequest request, List<FileHandle> listed)
    {
        // The four flags are always set. Only the requests in earlier releases' logs lack some.
        byte[] head = [.. self.Encode(FileOp.Delegate), (byte)reserve, 0, 1, 1, 1, 1, (byte)request];
        byte[] operation = new byte[head.Length + sizeof(ushort) + (listed.Count * FileHandle.SizeBytes)];
        WireWriter writer = new(operation);
        writer.Bytes(head);
        writer.U16((ushort)listed.Count);
        foreach (FileHandle file in listed)
        {
            writer.Handle(file);
        }
        return operation;
    }

    /// <param name="listed">How many inodes the request listed.</param>
    public static DelegationGrant Read(WireReader body, int listed)
    {
        (long time, ulong blocks) = (body.I64(), body.U64());
        long shift = (blocks & FileLimits.HasShift) != 0 ? body.I64() : 0;
        uint? part = (blocks & DelegationWire.IsPartial) != 0 ? body.U16() : null;
        DelegationGrant grant = new(time, blocks & ~AllFlags, blocks & AllFlags, shift, part,
            body.Bytes(part is null ? 0 : listed).ToArray(), []);
        while (body.Remaining > 0)
        {
            grant.Reserved.Add(body.Handle());
        }
        return grant;
    }
}

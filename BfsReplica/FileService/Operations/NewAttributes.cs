using BfsDrive.Protocol;

namespace BfsReplica.FileService.Operations;

/// <summary>The arguments of SetAttr, in wire order.</summary>
internal readonly record struct NewAttributes(SetAttrMask Mask, uint Mode, uint Uid, uint Gid, ulong Size,
    long AtimeNanos, long MtimeNanos)
{
    public static NewAttributes Read(ref WireReader reader) => new((SetAttrMask)reader.U32(), reader.U32(),
        reader.U32(), reader.U32(), reader.U64(), reader.I64(), reader.I64());

    public bool Sets(SetAttrMask fields) => (Mask & fields) != 0;
}

using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>What SetAttr changes: the fields whose bits are set in the mask.</summary>
internal readonly record struct AttributeChange(SetAttrMask Mask, uint Mode, uint Uid, uint Gid, ulong SizeBytes,
    long AtimeNanos, long MtimeNanos);

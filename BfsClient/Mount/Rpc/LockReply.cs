using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>The result of a SetLocks.</summary>
/// <param name="HaveOthers">Other clients have locks on the file.</param>
/// <param name="CtimeNanos">The file's change time.</param>
internal readonly record struct LockReply(Errno Status, bool HaveOthers, long CtimeNanos)
{
    public static LockReply Read(Errno status, WireReader body) => new(status, body.U8() != 0, body.I64());
}

using BfsCore.FileProtocol;

namespace BfsClient.Mount.Rpc;

/// <summary>The result of a SetLocks.</summary>
/// <param name="HaveOthers">Other clients have locks on the file.</param>
/// <param name="CtimeNanos">The file's change time; null from replicas before version 8, which do not fence.</param>
internal readonly record struct LockReply(Errno Status, bool HaveOthers, long? CtimeNanos)
{
    public static LockReply Read(Errno status, WireReader body) =>
        new(status, body.U8() != 0, body.Remaining > 0 ? body.I64() : null);
}

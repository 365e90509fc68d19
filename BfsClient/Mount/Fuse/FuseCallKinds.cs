using System.Runtime.InteropServices;
using BfsClient.Mount.Statistics;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>The kernel's requests in the relay's statistics.</summary>
internal static class FuseCallKinds
{
    public static CallKind Of(FuseOpcode opcode) => opcode switch
    {
        FuseOpcode.Lookup => CallKind.Lookup,
        FuseOpcode.GetAttr or FuseOpcode.Statx => CallKind.GetAttr,
        FuseOpcode.Access => CallKind.Access,
        FuseOpcode.Open or FuseOpcode.OpenDir => CallKind.Open,
        FuseOpcode.Read => CallKind.Read,
        FuseOpcode.ReadDir or FuseOpcode.ReadDirPlus => CallKind.ReadDir,
        FuseOpcode.Readlink => CallKind.ReadLink,
        FuseOpcode.GetXattr or FuseOpcode.ListXattr => CallKind.GetXattr,
        FuseOpcode.Statfs => CallKind.Statfs,
        FuseOpcode.Create or FuseOpcode.TmpFile or FuseOpcode.Mknod or FuseOpcode.Mkdir or FuseOpcode.Symlink
            or FuseOpcode.Link => CallKind.Create,
        FuseOpcode.SetAttr => CallKind.SetAttr,
        FuseOpcode.Write => CallKind.Write,
        FuseOpcode.Flush or FuseOpcode.Release or FuseOpcode.ReleaseDir => CallKind.Close,
        FuseOpcode.Fsync or FuseOpcode.FsyncDir or FuseOpcode.SyncFs => CallKind.Sync,
        FuseOpcode.Unlink or FuseOpcode.Rmdir => CallKind.Remove,
        FuseOpcode.Rename or FuseOpcode.Rename2 => CallKind.Rename,
        FuseOpcode.SetXattr or FuseOpcode.RemoveXattr => CallKind.SetXattr,
        FuseOpcode.GetLock or FuseOpcode.SetLock or FuseOpcode.SetLockWait => CallKind.Lock,
        _ => CallKind.Other,
    };

    /// <param name="reply">With its header.</param>
    public static void Count(this CallCounters counters, FuseRequest request, ReadOnlySpan<byte> reply, Errno error)
    {
        ReadOnlySpan<byte> payload = reply[Unsafe.SizeOf<FuseOutHeader>()..];
        int bytes = request.Opcode == FuseOpcode.Write && error == Errno.Ok
            ? (int)MemoryMarshal.Read<FuseWriteOut>(payload).Size : payload.Length;
        counters.Count(Of(request.Opcode), request.StartMicros, request.HasWaited, error != Errno.Ok, bytes);
    }
}

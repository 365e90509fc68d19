using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>The operations of partial delegations, as a mount sends them.</summary>
internal static class PartialDelegationCalls
{
    /// <returns>Null if the request is refused.</returns>
    public static DelegationGrant? Request(this TestVolume volume, DelegationRequest request,
        params FileHandle[] listed)
    {
        Reply reply = volume.Execute(DelegationGrant.Request(new Credentials(volume.Uid, volume.Gid, []), reserve: 2,
            request, [.. listed]));
        return reply.Status == Errno.Ok ? DelegationGrant.Read(new WireReader(reply.Body), listed.Length) : null;
    }

    public static Reply ReturnRecalled(this TestVolume volume) =>
        volume.Call(FileOp.Return, (ref WireWriter w) => w.U8(DelegationWire.Selective));

    /// <summary>Recalls the whole drive, and no partial delegation.</summary>
    public static Reply RecallDrive(this TestVolume volume) =>
        volume.Call(FileOp.Recall, (ref WireWriter w) => w.U8(DelegationWire.Selective));

    /// <summary>The handles in the result of <see cref="ReturnRecalled"/>.</summary>
    public static FileHandle[] Released(this Reply reply) =>
        [.. reply.Body.Skip(1).Chunk(FileHandle.SizeBytes).Select(bytes => new WireReader(bytes).Handle())];

    /// <summary>The lease parts that the last operation invalidated.</summary>
    public static uint[] Invalidated(this TestVolume volume) =>
        [.. volume.Parts.Touched.ToArray().Where(part => (part & 1) != 0).Select(part => part >> 1).Distinct()];
}

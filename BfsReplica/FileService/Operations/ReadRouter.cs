using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;
using Directory = BfsReplica.FileService.Storage.Directory;

namespace BfsReplica.FileService.Operations;

/// <summary>Routes the operations that read files, on the live drive or in a snapshot.</summary>
internal sealed class ReadRouter(Volume volume, LookupOperations lookups, ReadOperations reads, XattrReads xattrs,
    ChunkReads chunks)
{
    public static ReadRouter For(Volume volume, HandleResolver handles)
    {
        var content = new FileContent(volume, new BlockReclaimer(volume));
        return new ReadRouter(volume, new LookupOperations(volume, new Directory(volume), handles),
            new ReadOperations(volume, handles, content), new XattrReads(volume, handles),
            new ChunkReads(volume, handles, content));
    }

    public static bool IsReadOnly(FileOp op) => op is FileOp.Lookup or FileOp.GetAttr or FileOp.Readlink or FileOp.Read
        or FileOp.Readdir or FileOp.Statfs or FileOp.Access or FileOp.Open or FileOp.GetLocks
        or FileOp.GetExtended or FileOp.ListExtended or FileOp.Seek or FileOp.GetQuotas or FileOp.GetSnapshots
        or FileOp.MapChunks or FileOp.ReadMasked or FileOp.GetGrants or FileOp.FindGrants;

    public Errno Route(FileOp op, ref WireReader reader, scoped in Caller caller, ResultPages? pages,
        ref WireWriter body) => op switch
        {
            FileOp.Lookup => lookups.Lookup(ref reader, caller, ref body),
            FileOp.Readdir => lookups.Readdir(ref reader, caller, ref body),
            FileOp.Read => reads.Read(ref reader, caller, pages, ref body),
            FileOp.Open => reads.Open(ref reader, caller, pages, ref body),
            FileOp.Readlink => reads.Readlink(ref reader, ref body),
            FileOp.Seek when volume.Has(Feature.Seek) => reads.Seek(ref reader, caller, ref body),
            FileOp.MapChunks when volume.Has(Feature.Chunks) => chunks.Map(ref reader, caller, ref body),
            FileOp.ReadMasked when volume.Has(Feature.Chunks) => chunks.ReadMasked(ref reader, caller, pages, ref body),
            FileOp.GetAttr => reads.GetAttr(ref reader, ref body),
            FileOp.Access => reads.Access(ref reader, caller),
            FileOp.GetExtended when caller.Has(Rule.Xattrs) => xattrs.Get(ref reader, caller, ref body),
            FileOp.ListExtended when caller.Has(Rule.Xattrs) => xattrs.List(ref reader, caller, ref body),
            _ => Errno.ENOSYS,
        };
}

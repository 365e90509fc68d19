using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Snapshots;

/// <summary>
/// Serves the handles of snapshots. The live drive's own handlers run on a view, so a snapshot has the permissions of
/// its time. Nothing here can change, so no delegation is in the way.
/// </summary>
internal sealed class SnapshotReads(Volume volume, Volume view, HandleResolver handles, ReadRouter router,
    QuotaOperations quotas)
{
    /// <summary>The cookie after a snapshot's entry is its epoch plus this.</summary>
    private const ulong FirstCookie = LookupOperations.AfterDotDot + 1;

    public static SnapshotReads For(Volume volume, QuotaOperations quotas)
    {
        Volume view = volume.NewView();
        var handles = new HandleResolver(view, new Reachability(view));
        return new SnapshotReads(volume, view, handles, ReadRouter.For(view, handles), quotas);
    }

    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    public bool Serves(FileOp op, WireReader arguments) => arguments.Handle().IsOfSnapshot()
        && (op == FileOp.Fsync || (ReadRouter.IsReadOnly(op) && op is not (FileOp.GetSnapshots
            or FileOp.GetGrants or FileOp.FindGrants)))
        && volume.Has(op is FileOp.MapChunks or FileOp.ReadMasked ? Feature.Chunks : Feature.Snapshots);

    public Errno Execute(FileOp op, ref WireReader reader, Caller caller, ResultPages? pages, ref WireWriter body)
    {
        WireReader rest = reader;
        FileHandle handle = rest.Handle();
        volume.Touched?.ReadObject(handle.Inode);
        if (op is FileOp.Statfs or FileOp.GetQuotas)
        {
            return op == FileOp.Statfs ? quotas.Statfs(FileHandle.Root.Inode, ref body) : Errno.EINVAL;
        }
        if (handle == SnapshotWire.Directory)
        {
            return OnDirectory(op, ref rest, caller.Confinement, ref body);
        }
        if (!view.TrySelect(handle.Generation))
        {
            return Errno.ESTALE;
        }
        (view.Touched, caller.Volume) = (volume.Touched, view);
        handles.BeginRequest(op, caller);
        Errno status = op switch
        {
            FileOp.Fsync or FileOp.GetLocks => handles.Resolve(handle, out _),
            FileOp.Access when (rest.U32() & Permission.Write) != 0 => Errno.EROFS,
            _ => router.Route(op, ref reader, caller, pages, ref body),
        };
        view.Touched = null;
        return status;
    }

    private Errno OnDirectory(FileOp op, ref WireReader reader, Confinement client, ref WireWriter body) => op switch
    {
        FileOp.GetAttr or FileOp.Open => volume.WithSnapshotsDirectory(ref body),
        FileOp.Lookup => Lookup(ref reader, client, ref body),
        FileOp.Readdir => client.Applies ? Errno.EACCES : Readdir(ref reader, ref body),
        FileOp.Access => (reader.U32() & Permission.Write) != 0 ? Errno.EROFS : Errno.Ok,
        FileOp.Fsync or FileOp.GetLocks or FileOp.ListExtended => Errno.Ok,
        FileOp.GetExtended => Errno.ENODATA,
        FileOp.Readlink => Errno.EINVAL,
        _ => Errno.EISDIR,
    };

    /// <summary>Both dots lead here: a mount may hold the root, so its attributes may be outdated.</summary>
    private Errno Lookup(ref WireReader reader, Confinement client, ref WireWriter body)
    {
        ReadOnlySpan<byte> name = reader.Name();
        if ((reader.Ok ? Names.Check(name) : Errno.EINVAL) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        if (Names.IsDots(name))
        {
            return volume.WithSnapshotsDirectory(ref body);
        }
        return volume.Catalog.Find(name) is >= 0 and var place && volume.Catalog[place].IsReadable
            && client.HasTopIn(view.Select(volume.Catalog[place]))
            ? view.WithAttributes(client.TopInode, ref body) : Errno.ENOENT;
    }

    private Errno Readdir(ref WireReader reader, ref WireWriter body)
    {
        ulong cookie = reader.U64();
        uint limit = Math.Min(reader.U32(), FileLimits.MaxTransferBytes);
        if (!reader.Ok)
        {
            return Errno.EINVAL;
        }
        int last = volume.Catalog.Before(volume.Catalog.Count);
        for (; cookie < LookupOperations.AfterDotDot; cookie++)
        {
            ReadOnlySpan<byte> dots = ".."u8[..((int)cookie + 1)];
            if (!Fits(dots, body.Length, limit))
            {
                return Errno.Ok;
            }
            body.U64(last < 0 && dots.Length == 2 ? FileLimits.EndCookie : cookie + 1);
            volume.WithSnapshotsDirectory(ref body);
            body.Name(dots);
        }
        for (int place = volume.Catalog.After(-1); place >= 0; place = volume.Catalog.After(place))
        {
            ref readonly Snapshot snapshot = ref volume.Catalog[place];
            if (snapshot.Epoch + FirstCookie <= cookie)
            {
                continue;
            }
            if (!Fits(snapshot.Name, body.Length, limit))
            {
                break;
            }
            body.U64(place == last ? FileLimits.EndCookie : snapshot.Epoch + FirstCookie);
            view.Select(snapshot).WriteAttributes(FileHandle.Root.Inode, ref body);
            body.Name(snapshot.Name);
        }
        return Errno.Ok;
    }

    private static bool Fits(ReadOnlySpan<byte> name, int length, uint limit) =>
        length + sizeof(ulong) + FileAttributes.WireBytes + sizeof(ushort) + name.Length <= limit;
}

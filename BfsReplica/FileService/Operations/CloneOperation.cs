using System.Numerics;
using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// Clone: makes whole windows of a file equal to those of another, which may be in a snapshot. Chunks are shared, and
/// pages are copied. It stops early, like a short write, when its work is spent or it cannot go on.
/// </summary>
internal sealed class CloneOperation
{
    /// <summary>Each window counts one, and so does each of its pages. The last window may exceed it.</summary>
    private const int MaxWork = 256;

    private const int WindowBytes = ChunkWindows.WindowBytes;

    private readonly Volume _volume;
    private readonly HandleResolver _handles;
    private readonly FileContent _content;
    private readonly WriteScope _scope;
    private readonly DelegationConflicts _conflicts;
    private readonly Volume _view;
    private readonly HandleResolver _viewHandles;
    private readonly FileContent _viewContent;

    public CloneOperation(Volume volume, HandleResolver handles, FileContent content, WriteScope scope,
        DelegationConflicts conflicts)
    {
        (_volume, _handles, _content, _scope, _conflicts) = (volume, handles, content, scope, conflicts);
        _view = volume.NewView();
        _viewHandles = new HandleResolver(_view, new Reachability(_view));
        _viewContent = new FileContent(_view, new BlockReclaimer(_view));
    }

    public Errno Clone(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        (FileHandle targetHandle, ulong to) = (reader.Handle(), reader.U64());
        (FileHandle sourceHandle, ulong from) = (reader.Handle(), reader.U64());
        uint wanted = reader.U32();
        if (!reader.Ok || wanted > ChunkWire.MaxCloneBytes || to % WindowBytes != 0 || from % WindowBytes != 0)
        {
            return Errno.EINVAL;
        }
        Inode source = default;
        Errno status = _handles.ResolveToChange(targetHandle, caller, out uint target);
        if (status == Errno.Ok)
        {
            status = ReadSource(sourceHandle, caller, out source);
        }
        if (status != Errno.Ok)
        {
            return status;
        }
        if (!EncryptionRules.MayCopy(source, _volume.GetInode(target), caller))
        {
            return Errno.EXDEV;
        }
        int length = (int)Math.Min(wanted, source.Size - Math.Min(source.Size, from));
        bool overlaps = targetHandle == sourceHandle && Math.Max(from, to) - Math.Min(from, to) < (ulong)length;
        status = overlaps ? Errno.EINVAL : WriteScope.CheckRights(_volume.GetInode(target), to, length, caller);
        FileContent origin = sourceHandle.IsOfSnapshot() ? _viewContent : _content;
        int copied = 0;
        for (int work = 0; status == Errno.Ok && copied < length && work < MaxWork;)
        {
            int bytes = Math.Min(WindowBytes, length - copied);
            status = CloneWindow(origin, source, from + (ulong)copied, target, to + (ulong)copied, bytes, caller,
                ref work);
            if (status == Errno.Ok)
            {
                copied += bytes;
            }
        }
        if (status != Errno.Ok && copied == 0)
        {
            return status;
        }
        _volume.WriteAttributes(target, ref body);
        body.U32((uint)copied);
        return Errno.Ok;
    }

    private Errno ReadSource(FileHandle handle, Caller caller, out Inode source)
    {
        source = default;
        HandleResolver handles = _handles;
        if (handle.IsOfSnapshot())
        {
            if (!_view.TrySelect(handle.Generation))
            {
                return Errno.ESTALE;
            }
            handles = _viewHandles;
            caller.Volume = _view;
            handles.BeginRequest(FileOp.Clone, caller);
        }
        if (handles.Resolve(handle, out uint number) is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        source = caller.Volume.GetInode(number);
        if (!source.IsRegular)
        {
            return source.IsDirectory ? Errno.EISDIR : Errno.EINVAL;
        }
        return caller.MayReadOpen(source) ? Errno.Ok : Errno.EACCES;
    }

    private Errno CloneWindow(FileContent origin, in Inode source, ulong from, uint number, ulong to, int bytes,
        scoped in Caller caller, ref int work)
    {
        ref readonly Inode target = ref _volume.GetInode(number);
        // A part of a window will do only where both files end.
        if (bytes < WindowBytes && (from + (ulong)bytes < source.Size || to + (ulong)bytes < target.Size))
        {
            return Errno.EOPNOTSUPP;
        }
        if (!_volume.References.CanAdd || (_conflicts.AreSharesScarce && !caller.IsOfReplicas))
        {
            return Errno.ENOSPC;
        }
        ChunkWindow shared = origin.Chunks.Describe(source, ChunkWindows.WindowOf(from));
        int pages = origin.PagesIn(source, from, from + (ulong)bytes) + BitOperations.PopCount(shared.MaskedUnits);
        long needed = pages + ChunkWindows.MaxNewBlocks + (2 * BlockMap.MaxIndirect) + 1;
        if (_scope.CheckSpace(target, needed, needed + shared.Chunk.Shape.Blocks, caller)
            is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        work += 1 + pages + _content.PagesIn(target, to, to + (ulong)bytes)
            + BitOperations.PopCount(_content.Chunks.Describe(target, ChunkWindows.WindowOf(to)).MaskedUnits);
        ref Inode inode = ref _scope.Begin(number, out uint blocksBefore);
        _content.Clone(origin, source, ChunkWindows.WindowOf(from), ref inode, ChunkWindows.WindowOf(to), bytes);
        _scope.End(number, ref inode, blocksBefore, keepsSetIds: false, caller);
        return Errno.Ok;
    }
}

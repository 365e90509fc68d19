using BfsCore.FileProtocol;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsReplica.Snfsd;

/// <summary>
/// Locks between clients. Each client keeps order among its own programs, and says of a file which locks all of them
/// hold; so what is here is only who of the clients may.
/// </summary>
public sealed partial class FileService
{
    /// <summary>
    /// A lock that others have wanted for so long, and that its client has not confirmed meanwhile, is taken away. Time
    /// in which nobody could confirm anything hardly counts: the replicas may have stood still.
    /// </summary>
    private const long ForsakenNanos = 3 * ConfirmNanos;
    private const long ConfirmNanos = 10 * NanosPerSecond;

    private readonly List<HeldLock> _wantedLocks = [];

    /// <summary>
    /// These are all locks that the client's programs hold on a file, if no other client's are in the way.
    /// </summary>
    private Errno SetLocks(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        bool isWellFormed = TryReadLocks(ref reader, handle, caller);
        // Mounts of earlier releases send no token.
        bool hasFence = _volume.Version >= 8 && reader.Remaining > 0;
        (uint serial, LockFence fence) = hasFence ? (reader.U32(), LockFence.Read(ref reader)) : default;
        if (!isWellFormed || !reader.Ok)
        {
            return Errno.EINVAL;
        }
        _locks.Open();
        if (!Holds(fence, handle, caller))
        {
            return Errno.ELOCKLOST;
        }
        // Locks can be given up whatever has become of the file, and renewed whatever has become of its mode.
        Errno status = _wantedLocks.Count == 0 && _volume.Version >= 7 ? Errno.Ok : MayLock(handle, caller);
        if (status != Errno.Ok && !(status == Errno.EACCES && fence.Serial != 0))
        {
            return status;
        }
        if (IsInTheWay(handle, caller))
        {
            return Errno.EAGAIN;
        }
        List<int> present = _locks.Of(caller.Client, handle);
        int more = _wantedLocks.Count - present.Count;
        if (_locks.Of(caller.Client, file: null).Count + more > FileLimits.MaxClientLocks)
        {
            return Errno.ENOLCK;
        }
        if (!HasBlocks(_locks.BlocksFor(more), caller, forName: true))
        {
            return Errno.ENOSPC;
        }
        // A set that keeps its serial number adds nothing.
        if (_volume.Version >= 8 && _wantedLocks.Count > 0
            && (serial == 0 || present is not [int first, ..] || _locks[first].Serial != serial))
        {
            NoteLock(handle.Inode, caller.Client);
        }
        RemoveLocks(caller.Client, handle);
        _wantedLocks.ForEach(l => _locks.Add(l with { Serial = serial }));
        body.U8(HasLocksOfOthers(handle, caller) ? (byte)1 : (byte)0);
        if (hasFence)
        {
            body.I64(Resolve(handle, out uint number) == Errno.Ok ? _volume.GetInode(number).CtimeNanos : 0);
        }
        return Errno.Ok;
    }

    /// <summary>Leaves a trace that outlasts the lock, for clients whose own locks the replicas do not know.</summary>
    private void NoteLock(uint number, int client)
    {
        ref readonly Inode inode = ref _volume.PeekInode(number);
        if (inode.LockedBy != client + 1 || (inode.Flags & InodeFlags.ChangedByOthers) != 0)
        {
            _volume.ChangeBookkeeping(number).NoteLock(client);
        }
    }

    /// <summary>Executes a change of a file's content if the locks that it relies on are valid.</summary>
    private Errno Fenced(ref WireReader reader, scoped in Caller caller, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        var fence = LockFence.Read(ref reader);
        var op = (FileOp)reader.U16();
        if (!ChangesContent(op, reader, out FileHandle file))
        {
            return Errno.EINVAL;
        }
        _locks.Open();
        // It is not known which locks of others conflict with ones that were never sent.
        return !Holds(fence, file, caller) || (fence.CtimeNanos != 0 && HasLocksOfOthers(file, caller))
            ? Errno.ELOCKLOST : Dispatch(op, ref reader, caller, context, ref body);
    }

    /// <param name="arguments">A copy of the reader, which stands behind the caller.</param>
    private static bool ChangesContent(FileOp op, WireReader arguments, out FileHandle file)
    {
        file = arguments.Handle();
        return arguments.Ok && (op is FileOp.Write or FileOp.WriteParts or FileOp.Allocate or FileOp.Copy
            || (op == FileOp.SetAttr && ((SetAttrMask)arguments.U32() & SetAttrMask.Size) != 0));
    }

    private bool Holds(LockFence fence, FileHandle file, scoped in Caller caller)
    {
        if (fence.CtimeNanos != 0 && Resolve(file, out uint number) == Errno.Ok
            && !_volume.GetInode(number).IsUnusedByOthers(caller.Client, fence.CtimeNanos))
        {
            return false;
        }
        // All of a client's locks on a file have the same serial number. These wrap.
        return fence.Serial == 0 || (_locks.Of(caller.Client, file) is [int first, ..]
            && _locks[first].Serial is > 0 and var serial && (int)(serial - fence.Serial) >= 0);
    }

    private Errno MayLock(FileHandle handle, scoped in Caller caller)
    {
        Errno status = Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref _volume.GetInode(number);
        return !inode.IsRegular ? Errno.EINVAL
            : caller.MayUseOpen(inode, 4) || caller.MayUseOpen(inode, 2) ? Errno.Ok : Errno.EACCES;
    }

    private bool TryReadLocks(scoped ref WireReader reader, FileHandle handle, scoped in Caller caller)
    {
        int count = reader.U16();
        _wantedLocks.Clear();
        for (int i = 0; i < count && reader.Ok; i++)
        {
            var held = new HeldLock
            {
                Inode = handle.Inode,
                Generation = handle.Generation,
                Client = caller.Client,
                Kind = reader.U8(),
                OfWhole = reader.U8(),
                First = reader.U64(),
                Last = reader.U64(),
            };
            if ((LockKind)held.Kind is not (LockKind.Shared or LockKind.Exclusive) || held.OfWhole > 1
                || held.Last < held.First)
            {
                return false;
            }
            _wantedLocks.Add(held);
        }
        return reader.Ok && count <= FileLimits.MaxFileLocks;
    }

    /// <summary>
    /// Whether another client's lock excludes one that is wanted. If so, that is noted; and who does not confirm a lock
    /// for long enough loses all that it has on the file.
    /// </summary>
    private bool IsInTheWay(FileHandle file, scoped in Caller caller)
    {
        LockRanges? wanted = null;
        int client = caller.Client;
        bool Conflicts(HeldLock held) => held.Client != client && (wanted ??= new(_wantedLocks)).Excludes(held);
        while (_locks.On(file).Where(l => Conflicts(l.Held)).Take(1).ToArray() is [var (index, held)])
        {
            held.UnconfirmedNanos += held.WantedNanos == 0 ? 0
                : Math.Min(caller.ElapsedNanos - held.WantedNanos, ConfirmNanos);
            held.WantedNanos = caller.ElapsedNanos;
            if (held.UnconfirmedNanos < ForsakenNanos)
            {
                _locks[index] = held;
                return true;
            }
            RemoveLocks(held.Client, file);
        }
        return false;
    }

    private bool HasLocksOfOthers(FileHandle file, scoped in Caller caller)
    {
        int client = caller.Client;
        return _locks.Count > 0 && _locks.On(file).Any(l => l.Held.Client != client);
    }

    /// <param name="file">Null: all that the client holds.</param>
    private void RemoveLocks(int client, FileHandle? file)
    {
        List<int> places = _locks.Of(client, file);
        // From the end, which moves none of the others.
        places.Reverse();
        places.ForEach(_locks.RemoveAt);
    }

    /// <summary>The client's programs of before are gone, and their locks with them.</summary>
    private void ReclaimLocks(scoped in Caller caller)
    {
        if (_volume.Super.Locks > 0)
        {
            _locks.Open();
            RemoveLocks(caller.Client, null);
        }
    }

    /// <summary>Which locks other clients hold on a file.</summary>
    private Errno GetLocks(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        Errno status = reader.Ok ? Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        _locks.Open();
        foreach ((_, HeldLock held) in _locks.On(handle))
        {
            if (held.Client != caller.Client && body.Length + FileLimits.LockBytes <= FileLimits.MaxTransferBytes)
            {
                body.U8(held.Kind);
                body.U8(held.OfWhole);
                body.U64(held.First);
                body.U64(held.Last);
            }
        }
        return Errno.Ok;
    }
}

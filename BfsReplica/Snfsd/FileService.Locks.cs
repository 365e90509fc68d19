using BfsCore.FileProtocol;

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
        if (!TryReadLocks(ref reader, handle, caller))
        {
            return Errno.EINVAL;
        }
        // Locks can be given up whatever has become of the file.
        Errno status = _wantedLocks.Count == 0 && _volume.Version >= 7 ? Errno.Ok : MayLock(handle, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        _locks.Open();
        if (IsInTheWay(handle, caller))
        {
            return Errno.EAGAIN;
        }
        int own = CountLocks(caller.Client, out int ownHere, handle);
        int more = _wantedLocks.Count - ownHere;
        if (own + more > FileLimits.MaxClientLocks)
        {
            return Errno.ENOLCK;
        }
        if (!HasBlocks(_locks.BlocksFor(more), caller, forName: true))
        {
            return Errno.ENOSPC;
        }
        RemoveLocks(caller.Client, handle);
        _wantedLocks.ForEach(l => _locks.Add(l));
        body.U8(HasLocksOfOthers(handle, caller) ? (byte)1 : (byte)0);
        return Errno.Ok;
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
        for (int i = 0; i < _locks.Count; i++)
        {
            HeldLock held = _locks[i];
            if (!IsOn(held, file) || held.Client == caller.Client || !_wantedLocks.Exists(w => Excludes(held, w)))
            {
                continue;
            }
            held.UnconfirmedNanos += held.WantedNanos == 0 ? 0
                : Math.Min(caller.ElapsedNanos - held.WantedNanos, ConfirmNanos);
            held.WantedNanos = caller.ElapsedNanos;
            if (held.UnconfirmedNanos < ForsakenNanos)
            {
                _locks[i] = held;
                return true;
            }
            RemoveLocks(held.Client, file);
            i = -1;
        }
        return false;
    }

    private static bool IsOn(in HeldLock held, FileHandle file) =>
        held.Inode == file.Inode && held.Generation == file.Generation;

    private static bool Excludes(in HeldLock held, in HeldLock wanted) =>
        held.OfWhole == wanted.OfWhole && held.First <= wanted.Last && wanted.First <= held.Last
            && (held.Kind == (byte)LockKind.Exclusive || wanted.Kind == (byte)LockKind.Exclusive);

    private bool HasLocksOfOthers(FileHandle file, scoped in Caller caller)
    {
        for (int i = 0; i < _locks.Count; i++)
        {
            if (IsOn(_locks[i], file) && _locks[i].Client != caller.Client)
            {
                return true;
            }
        }
        return false;
    }

    private int CountLocks(int client, out int onFile, FileHandle file)
    {
        int count = 0;
        onFile = 0;
        for (int i = 0; i < _locks.Count; i++)
        {
            HeldLock held = _locks[i];
            count += held.Client == client ? 1 : 0;
            onFile += held.Client == client && IsOn(held, file) ? 1 : 0;
        }
        return count;
    }

    /// <param name="file">Null: all that the client holds.</param>
    private void RemoveLocks(int client, FileHandle? file)
    {
        for (int i = _locks.Count - 1; i >= 0; i--)
        {
            HeldLock held = _locks[i];
            if (held.Client == client && (file is not { } one || IsOn(held, one)))
            {
                _locks.RemoveAt(i);
            }
        }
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
        for (int i = 0; i < _locks.Count; i++)
        {
            HeldLock held = _locks[i];
            if (IsOn(held, handle) && held.Client != caller.Client
                && body.Length + FileLimits.LockBytes <= FileLimits.MaxTransferBytes)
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

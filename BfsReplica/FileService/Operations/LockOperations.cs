using BfsDrive.Protocol;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Files;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Operations;

/// <summary>
/// SetLocks, GetLocks and the check of fencing tokens. Each mount arbitrates between its own programs and reports the
/// union of their locks on a file, so the replicas arbitrate between clients only.
/// </summary>
internal sealed class LockOperations(Volume volume, HandleResolver handles, SpaceCheck space)
{
    /// <summary>Before version 9, a longer gap between conflicts counts as this much.</summary>
    private const long MaxGapNanos = 10 * Timestamps.NanosPerSecond;

    private readonly LockTable _table = new(volume);
    private readonly List<HeldLock> _requested = [];

    /// <summary>Replaces all of the client's locks on a file, unless another client's conflict.</summary>
    public Errno Set(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        bool isWellFormed = TryReadLocks(ref reader, handle, caller);
        // Mounts of earlier releases send no token.
        bool hasFence = volume.Has(Feature.LockFencing) && reader.Remaining > 0;
        (uint serial, LockFence fence) = hasFence ? (reader.U32(), LockFence.Read(ref reader)) : default;
        if (!isWellFormed || !reader.Ok)
        {
            return Errno.EINVAL;
        }
        _table.Open();
        if (!Holds(fence, handle, caller))
        {
            return Errno.ELOCKLOST;
        }
        // Locks can be released after the file is gone, and renewed after its mode has changed.
        Errno status = _requested.Count == 0 && volume.Has(Feature.UnconditionalUnlock) ? Errno.Ok
            : MayLock(handle, caller);
        if (status != Errno.Ok && !(status == Errno.EACCES && fence.Serial != 0))
        {
            return status;
        }
        AdvanceClock(caller.ElapsedNanos, caller.ClockNanos);
        status = HasConflict(handle, caller) ? Errno.EAGAIN : Grant(handle, serial, caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        body.U8(HasLocksOfOthers(handle, caller) ? (byte)1 : (byte)0);
        if (hasFence)
        {
            body.I64(handles.Resolve(handle, out uint number) == Errno.Ok ? volume.GetInode(number).CtimeNanos : 0);
        }
        return Errno.Ok;
    }

    /// <summary>The locks that other clients hold on a file.</summary>
    public Errno Get(ref WireReader reader, scoped in Caller caller, ref WireWriter body)
    {
        FileHandle handle = reader.Handle();
        Errno status = reader.Ok ? handles.Resolve(handle, out _) : Errno.EINVAL;
        if (status != Errno.Ok)
        {
            return status;
        }
        _table.Open();
        foreach ((_, HeldLock held) in _table.On(handle))
        {
            if (held.Client != caller.Client && !volume.Super.LockClock.HasExpired(held)
                && body.Length + FileLimits.LockBytes <= FileLimits.MaxTransferBytes)
            {
                body.U8(held.Kind);
                body.U8(held.Flock);
                body.U64(held.First);
                body.U64(held.Last);
            }
        }
        return Errno.Ok;
    }

    /// <summary>Reads the header of a Fenced, and checks that the locks which it relies on are valid.</summary>
    /// <param name="op">The change of content that follows.</param>
    public Errno CheckFence(ref WireReader reader, scoped in Caller caller, out FileOp op)
    {
        var fence = LockFence.Read(ref reader);
        op = (FileOp)reader.U16();
        if (!ChangesContent(op, reader, out FileHandle file))
        {
            return Errno.EINVAL;
        }
        _table.Open();
        // Any lock of another client may conflict with locks that were never sent.
        return !Holds(fence, file, caller) || (fence.CtimeNanos != 0 && HasLocksOfOthers(file, caller))
            ? Errno.ELOCKLOST : Errno.Ok;
    }

    /// <summary>Releases every lock of a client whose mount has ended.</summary>
    public void ReleaseAll(int client)
    {
        if (volume.Super.Locks > 0)
        {
            _table.Open();
            Remove(client, null);
        }
    }

    /// <summary>Whether background work must advance the clock, so that locks age on an idle drive too.</summary>
    public bool IsClockDue(int version, long clockNanos) =>
        Feature.LockExpiry.IsIn(version) && volume.Super.Locks > 0 && volume.Super.LockClock.IsDue(clockNanos);

    public void AdvanceClock(long elapsedNanos, long clockNanos)
    {
        if (volume.Has(Feature.LockExpiry))
        {
            volume.ChangeSuper().LockClock.Advance(elapsedNanos, clockNanos);
        }
    }

    private Errno Grant(FileHandle handle, uint serial, scoped in Caller caller)
    {
        List<int> present = _table.Of(caller.Client, handle);
        int more = _requested.Count - present.Count;
        if (_table.Of(caller.Client, file: null).Count + more > FileLimits.MaxClientLocks)
        {
            return Errno.ENOLCK;
        }
        if (!space.HasBlocks(_table.BlocksFor(more), caller, forName: true))
        {
            return Errno.ENOSPC;
        }
        // A set that keeps its serial number adds no lock.
        if (volume.Has(Feature.LockFencing) && _requested.Count > 0
            && (serial == 0 || present is not [int first, ..] || _table[first].Serial != serial))
        {
            RecordLocker(handle.Inode, caller.Client);
        }
        Remove(caller.Client, handle);
        long renewed = volume.Has(Feature.LockExpiry) ? volume.ChangeSuper().LockClock.Renew() : 0;
        _requested.ForEach(l => _table.Add(l with { Serial = serial, RenewedNanos = renewed }));
        return Errno.Ok;
    }

    /// <summary>The record outlasts the lock, for clients whose own locks have not reached the replicas.</summary>
    private void RecordLocker(uint number, int client)
    {
        ref readonly Inode inode = ref volume.PeekInode(number);
        if (inode.LockedBy != client + 1 || (inode.Flags & InodeFlags.ChangedByOthers) != 0)
        {
            volume.ChangeBookkeeping(number).NoteLock(client);
        }
    }

    /// <param name="arguments">A copy of the reader, positioned at the operation's arguments.</param>
    private bool ChangesContent(FileOp op, WireReader arguments, out FileHandle file)
    {
        file = arguments.Handle();
        return arguments.Ok && (op is FileOp.Write or FileOp.WriteParts or FileOp.Allocate or FileOp.Copy
            || (op is FileOp.Attach or FileOp.Clone && volume.Has(Feature.Chunks))
            || (op == FileOp.WriteBlocks && volume.Has(Feature.Encryption))
            || (op == FileOp.SetAttr && ((SetAttrMask)arguments.U32() & SetAttrMask.Size) != 0));
    }

    private bool Holds(LockFence fence, FileHandle file, scoped in Caller caller)
    {
        if (fence.CtimeNanos != 0 && handles.Resolve(file, out uint number) == Errno.Ok
            && !volume.GetInode(number).IsUnusedByOthers(caller.Client, fence.CtimeNanos))
        {
            return false;
        }
        // All of a client's locks on a file have the same serial number. Serial numbers wrap.
        return fence.Serial == 0 || (_table.Of(caller.Client, file) is [int first, ..]
            && _table[first].Serial is > 0 and var serial && (int)(serial - fence.Serial) >= 0);
    }

    private Errno MayLock(FileHandle handle, scoped in Caller caller)
    {
        Errno status = handles.Resolve(handle, out uint number);
        if (status != Errno.Ok)
        {
            return status;
        }
        ref readonly Inode inode = ref volume.GetInode(number);
        if (!inode.IsRegular)
        {
            return Errno.EINVAL;
        }
        return caller.MayUseOpen(inode, Permission.Read) || caller.MayUseOpen(inode, Permission.Write)
            ? Errno.Ok : Errno.EACCES;
    }

    private bool TryReadLocks(scoped ref WireReader reader, FileHandle handle, scoped in Caller caller)
    {
        int count = reader.U16();
        _requested.Clear();
        for (int i = 0; i < count && reader.Ok; i++)
        {
            var held = new HeldLock
            {
                Inode = handle.Inode,
                Generation = handle.Generation,
                Client = caller.Client,
                Kind = reader.U8(),
                Flock = reader.U8(),
                First = reader.U64(),
                Last = reader.U64(),
            };
            if ((LockKind)held.Kind is not (LockKind.Shared or LockKind.Exclusive) || held.Flock > 1
                || held.Last < held.First)
            {
                return false;
            }
            _requested.Add(held);
        }
        return reader.Ok && count <= FileLimits.MaxFileLocks;
    }

    /// <summary>
    /// Whether another client's lock conflicts with a requested one. A client whose conflicting lock has expired
    /// loses all its locks on the file. Until then it can still renew them.
    /// </summary>
    private bool HasConflict(FileHandle file, scoped in Caller caller)
    {
        LockRanges? requested = null;
        int client = caller.Client;
        bool Conflicts(HeldLock held) => held.Client != client && (requested ??= new(_requested)).Excludes(held);
        while (_table.On(file).Where(l => Conflicts(l.Held)).Take(1).ToArray() is [var (index, held)])
        {
            bool hasExpired = volume.Has(Feature.LockExpiry)
                ? volume.Super.LockClock.HasExpired(held) : AgeByContention(index, held, caller.ElapsedNanos);
            if (!hasExpired)
            {
                return true;
            }
            Remove(held.Client, file);
        }
        return false;
    }

    /// <summary>Before version 9, a lock ages only while another client asks for it.</summary>
    /// <returns>Whether it has expired.</returns>
    private bool AgeByContention(int index, HeldLock held, long nowNanos)
    {
        if (held.ContendedNanos != 0)
        {
            held.UnrenewedNanos += Math.Min(nowNanos - held.ContendedNanos, MaxGapNanos);
        }
        held.ContendedNanos = nowNanos;
        if (held.UnrenewedNanos >= LockClock.ExpiryNanos)
        {
            return true;
        }
        _table[index] = held;
        return false;
    }

    private bool HasLocksOfOthers(FileHandle file, scoped in Caller caller)
    {
        int client = caller.Client;
        return _table.Count > 0 && handles.IsVisible(file.Inode) && _table.On(file).Any(l => l.Held.Client != client);
    }

    /// <param name="file">Null: on all files.</param>
    private void Remove(int client, FileHandle? file)
    {
        List<int> indexes = _table.Of(client, file);
        // Last first, so that a removal moves none of the others.
        indexes.Reverse();
        indexes.ForEach(_table.RemoveAt);
    }
}

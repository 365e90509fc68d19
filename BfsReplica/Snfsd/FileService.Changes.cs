using BfsCore;
using BfsCore.FileProtocol;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsReplica.Snfsd;

/// <summary>
/// Changes: what programs did on the mount that has the delegation, one operation after the other. They were answered
/// already, so each happens when the client says, and makes its file of the inode that the client chose. Who comes
/// late, when the delegation has ended, has them executed too, but for those that would undo what others have done
/// since.
/// </summary>
public sealed partial class FileService
{
    /// <summary>How far ahead of the agreed time a change may be: clocks differ, but nobody's may run away.</summary>
    private const long MaxAheadNanos = NanosPerSecond;

    /// <summary>
    /// Most bytes of one change in the result: status, length, and the largest body, which is Delegate's. 64 of them
    /// take 34 688 of the 63 488 bytes that a result can have.
    /// </summary>
    private const int MaxChangeBytes = sizeof(int) + sizeof(ushort) + MaxDelegateBytes;

    private ref struct Change
    {
        public long TimeNanos;
        public FileHandle Made;
        public ReadOnlySpan<byte> Operation;
    }

    private Errno Changes(ref WireReader reader, scoped in Caller caller, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        ulong before = reader.U64();
        if (!TryCount(reader, out uint count))
        {
            return Errno.EINVAL;
        }
        // Several are under way at a time, and must not overtake each other.
        bool isLate = before >= (caller.Rules > 0 ? FileLimits.Late : FileLimits.AnyTurn);
        if (!isLate && !(HasDelegation(caller) && before == _volume.Super.DelegatedChanges))
        {
            return Errno.EAGAIN;
        }
        long restsOnNanos = isLate ? (long)(before - FileLimits.Late) : long.MaxValue;
        WireWriter start = body;
        body.U64(0);
        while (TryReadChange(ref reader, out Change change))
        {
            BfsAssert.That(body.Remaining >= MaxChangeBytes);
            WriteResult(change, restsOnNanos, context, ref body);
        }
        start.I64(_volume.BlocksPromised);
        _volume.ChangeSuper().DelegatedChanges += HasDelegation(caller) ? count : 0;
        return Errno.Ok;
    }

    private static bool TryCount(WireReader reader, out uint count)
    {
        count = 0;
        while (TryReadChange(ref reader, out _))
        {
            count++;
        }
        return reader.Ok && reader.Remaining == 0 && count <= FileLimits.MaxChanges;
    }

    /// <summary>The next change; false at the end, and where something is missing.</summary>
    private static bool TryReadChange(scoped ref WireReader reader, out Change change)
    {
        change = default;
        if (reader.Remaining == 0)
        {
            return false;
        }
        change.TimeNanos = reader.I64();
        change.Made = reader.Handle();
        // More than there is, or than an int can hold, is one more than there is.
        change.Operation = reader.Bytes((int)Math.Min(reader.U32(), (uint)reader.Remaining + 1));
        return reader.Ok;
    }

    private void WriteResult(scoped in Change change, long restsOnNanos, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        WireWriter head = body;
        body.I32(0);
        body.U16(0);
        int start = body.Length;
        Errno status = Execute(change, restsOnNanos, context, ref body);
        body = status == Errno.Ok ? body : body.Truncated(start);
        head.I32((int)status);
        head.U16((ushort)(body.Length - start));
    }

    /// <summary>As if it had come alone, but for its time and its inode.</summary>
    private Errno Execute(scoped in Change change, long restsOnNanos, scoped in ExecutionContext context,
        ref WireWriter body)
    {
        var reader = new WireReader(change.Operation);
        Errno status = Caller.Read(ref reader, config, context, out FileOp op, out Caller caller);
        if (status != Errno.Ok)
        {
            return status;
        }
        if (IsKnownReadOnly(op) || op is FileOp.Changes or FileOp.Return or FileOp.Recall
                or FileOp.ReclaimOrphans or FileOp.KeepOpen or FileOp.SetLocks)
        {
            return Errno.ENOSYS;
        }
        if (change.Made != default && op is not (FileOp.Create or FileOp.Mknod or FileOp.Mkdir or FileOp.Symlink))
        {
            return Errno.EINVAL;
        }
        (caller.Made, caller.RestsOnNanos, caller.Rules) = (change.Made, restsOnNanos, _volume.Super.Rules);
        (caller.WasAnswered, caller.Volume) = (true, _volume);
        if (change.TimeNanos > _volume.Super.LastChangeNanos && change.TimeNanos <= NowNanos(caller) + MaxAheadNanos)
        {
            caller.ChangeNanos = change.TimeNanos;
        }
        return Execute(op, ref reader, caller, context, ref body);
    }
}

using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Operations that change nothing of what is known of files.
internal sealed partial class KnownDrive
{
    /// <summary>
    /// Has an operation executed that changes nothing of what is known, when the replicas know of what comes before it.
    /// Gives the buffer back.
    /// </summary>
    public async ValueTask<Errno> TellAsync(OpBuffer operation, CallToken? call)
    {
        // Files that are open have nothing to do with changes that are on their way.
        if (operation.Op != FileOp.KeepOpen && !IsDrained)
        {
            await _delegation!.Queue.FlushAsync();
        }
        InvokeResult result = await _replicas.InvokeAsync(operation.Operation, readOnly: false, operation.Body, call);
        Return(operation);
        return result.Status;
    }

    /// <summary>
    /// Tells of all locks that programs hold on a file. They are known here alone while nobody else uses the drive.
    /// </summary>
    public async ValueTask<LockReply> TellOfLocksAsync(OpBuffer locks)
    {
        _delegation?.Use();
        if (!KnowsAllOf(locks.File))
        {
            await _delegation!.Queue.FlushAsync();
        }
        InvokeResult result = await _replicas.InvokeAsync(locks.Operation, readOnly: false, locks.Body);
        var reply = LockReply.Read(result.Status, locks.Result(result));
        Return(locks);
        return reply;
    }

    /// <summary>What a power failure of the replicas may undo; null where nothing would tell of one.</summary>
    public UnsyncedLog? Unsynced { get; set; }

    /// <summary>Waits until all that was changed so far is on the disks, or known to be lost.</summary>
    public async ValueTask<Errno> SyncAsync(Credentials by, FileHandle file)
    {
        long last = Unsynced?.Last ?? 0;
        Errno status = !IsDrained && await _delegation!.Queue.SyncAsync()
            ? Errno.Ok : await SendFsyncAsync(by, file, CallToken.Durable);
        if (status == Errno.Ok)
        {
            Unsynced?.MarkSynced(last);
        }
        return status;
    }

    /// <summary>The same without holding up later changes, or another mount that has the delegation.</summary>
    public async ValueTask SyncInBackgroundAsync(Credentials by)
    {
        long last = Unsynced!.Last;
        if (!IsDrained)
        {
            await _delegation!.Queue.FlushAsync();
        }
        // EIO is the timeout of a soft mount; any other status is a durable reply.
        if (await SendFsyncAsync(by, FileHandle.Root, CallToken.Barrier) != Errno.EIO)
        {
            Unsynced.MarkSynced(last);
        }
    }

    private async ValueTask<Errno> SendFsyncAsync(Credentials by, FileHandle file, CallToken call)
    {
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Fsync, by, file);
        InvokeResult result =
            await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: false, buffer.Body, call);
        Return(buffer);
        return result.Status;
    }

    public async ValueTask<Outcome<DriveStatistics>> AskForSpaceAsync(Credentials by, FileHandle file, CallToken? call)
    {
        // What is limited has figures of its own.
        bool isKnown = TryGetAttributes(file, out FileAttributes attributes);
        bool isWhole = HasDelegation && (!_quotas!.AreSet || (isKnown && attributes.Tree == 0));
        if (isKnown && isWhole && _space!.TryGet(out DriveStatistics known))
        {
            Hits++;
            return known;
        }
        // Without the changes of the last milliseconds.
        OpBuffer buffer = Rent();
        WireWriter writer = buffer.Begin(FileOp.Statfs, by, file);
        InvokeResult result =
            await _replicas.InvokeAsync(buffer.Written(writer).Operation, readOnly: true, buffer.Body, call);
        WireReader body = buffer.Result(result);
        DriveStatistics figures = new(body.U32(), body.U32(), body.U64(), body.U64(), body.U64(), body.U64(),
            body.U64());
        bool isComplete = body.Ok;
        Return(buffer);
        if (result.Status != Errno.Ok || !isComplete)
        {
            return result.Status != Errno.Ok ? result.Status : Errno.EIO;
        }
        if (HasDelegation && isWhole && _unforeseen == 0)
        {
            _space!.Store(figures);
        }
        return figures;
    }
}

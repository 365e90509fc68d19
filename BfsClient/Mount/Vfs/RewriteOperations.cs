using System.Buffers;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>The result of one step of a rewrite.</summary>
/// <param name="Next">The offset of the next step.</param>
/// <param name="Bytes">What was stored again.</param>
/// <param name="IsBusy">Other programs use this mount.</param>
internal readonly record struct RewriteStep(ulong Next, int Bytes = 0, bool IsBusy = false)
{
    /// <summary>In place of an offset: nothing is left to do.</summary>
    public const ulong End = ulong.MaxValue;
}

/// <summary>
/// Stores windows of a file again, in the drive's present layout, for "bfs rewrite". The Attach names the change time
/// that the file had before it was read, so the replicas refuse it after any other change, from whatever mount.
/// </summary>
/// <param name="chunks">Null if the mount stores none.</param>
internal sealed class RewriteOperations(MountStackOptions options, RpcClient rpc, OrderedRpc ordered,
    LockLeases leases, WriteBuffer writes, ChunkWriter? chunks, InodeReader inodes, ChunkedFileReader reader,
    FrontEndEvents events)
{
    private const int WindowBytes = ChunkWire.WindowBytes;

    /// <summary>Asks the replicas for the layout that later steps convert to.</summary>
    /// <returns>Its number of data fragments; EOPNOTSUPP for pages.</returns>
    public async ValueTask<Outcome<int>> BeginAsync(FileHandle file)
    {
        if (options.IsReadOnly || file.IsOfSnapshot())
        {
            return Errno.EROFS;
        }
        Errno status = chunks is null ? Errno.EOPNOTSUPP : await chunks.ReserveNowAsync();
        return status == Errno.Ok ? chunks!.DataFragments : status;
    }

    /// <summary>Converts at most one window, at an offset or after it.</summary>
    /// <returns>EBUSY if the file has changed meanwhile, and EAGAIN if the chunk could not be stored.</returns>
    public async ValueTask<Outcome<RewriteStep>> StepAsync(OpenFile file, ulong offset, CallToken? call)
    {
        if (options.IsReadOnly || file.Handle.IsOfSnapshot())
        {
            return Errno.EROFS;
        }
        if (chunks is not { DataFragments: > 0 } || offset % WindowBytes != 0)
        {
            return Errno.EINVAL;
        }
        await writes.FlushAsync(file.Inode);
        Outcome<FileAttributes> before = await inodes.OpenAsync(file.Opener, file.Handle, withContent: false, call);
        if (before.Failed || !FileTypes.IsRegular(before.Value))
        {
            return before.Failed ? before.Error : Errno.EINVAL;
        }
        Outcome<RewriteStep> planned = await PlanAsync(file, before.Value, offset, call);
        if (planned.Failed || planned.Value.Bytes == 0)
        {
            return planned;
        }
        if (!KeepsMetadata(file.Opener, before.Value))
        {
            return Errno.EPERM;
        }
        Errno status = await ConvertAsync(file, before.Value.CtimeNanos, planned.Value.Next - WindowBytes,
            planned.Value.Bytes, call);
        return status != Errno.Ok ? status
            : planned.Value with { IsBusy = writes.DirtyBytes > 0 || rpc.Outstanding > 1 };
    }

    /// <summary>
    /// Whether the rewrite leaves the file's metadata unchanged. The replicas treat an Attach by anyone but the owner
    /// as a write, which sets the modification time.
    /// </summary>
    private bool KeepsMetadata(in Credentials cred, in FileAttributes file)
    {
        ClientInfo? rights = options.Rights;
        uint user = cred.Uid == 0 && rights is { RootSquash: true } ? FileLimits.Nobody : cred.Uid;
        bool isOwner = user == 0 || (user == file.Uid && (file.Flags & AttributeFlags.HasCapabilities) == 0);
        bool keepsSetIds = rights is null
            || (rights.MayActAs(file.Uid) && ((file.Mode & ModeBits.SetGid) == 0 || rights.MayUseGroup(file.Gid)));
        return isOwner && keepsSetIds && (file.Flags & AttributeFlags.Protection) == 0;
    }

    /// <returns>A step whose Bytes, if not 0, is the length of the chunk to store for the window before its
    /// Next.</returns>
    private async ValueTask<Outcome<RewriteStep>> PlanAsync(OpenFile file, FileAttributes attributes, ulong start,
        CallToken? call)
    {
        (ulong size, bool hasChunks) = (attributes.SizeBytes, (attributes.Flags & AttributeFlags.HasChunks) != 0);
        if (start >= size || (!hasChunks && size < (ulong)WriteQueue.MinChunkBytesAt(0)))
        {
            return new RewriteStep(RewriteStep.End);
        }
        Outcome<ChunkMap> map = await reader.FetchMapAsync(file, (long)(start / WindowBytes), call);
        if (map.Failed)
        {
            return map.Error;
        }
        WindowPlan plan = PlanAt(start);
        while (plan.IsComplete)
        {
            start += WindowBytes;
            if (start >= size || (long)(start / WindowBytes) >= map.Value.End)
            {
                return new RewriteStep(start);
            }
            plan = PlanAt(start);
        }
        return await MeasureAsync(file, plan, call);

        WindowPlan PlanAt(ulong offset) => new(offset, (int)Math.Min(WindowBytes, size - offset),
            map.Value[(long)(offset / WindowBytes)], chunks!.DataFragments);
    }

    /// <summary>Measures the data and holes of a window. If it is empty, skips to the next window with data.</summary>
    private async ValueTask<Outcome<RewriteStep>> MeasureAsync(OpenFile file, WindowPlan plan, CallToken? call)
    {
        (ulong end, int dataBytes, int dataEnd) = (plan.Start + (ulong)plan.Length, 0, 0);
        for (ulong at = plan.Start; at < end;)
        {
            Outcome<ulong> data = await SeekAsync(file, at, SeekTarget.Data, call);
            if (data.Failed)
            {
                return data.Error;
            }
            if (data.Value >= end && at == plan.Start)
            {
                return new RewriteStep(data.Value == RewriteStep.End ? RewriteStep.End
                    : Math.Max(plan.Start + WindowBytes, data.Value - (data.Value % WindowBytes)));
            }
            if (data.Value >= end)
            {
                break;
            }
            Outcome<ulong> hole = await SeekAsync(file, data.Value, SeekTarget.Hole, call);
            if (hole.Failed)
            {
                return hole.Error;
            }
            at = Math.Clamp(hole.Value, data.Value + 1, end);
            (dataBytes, dataEnd) = (dataBytes + (int)(at - data.Value), (int)(at - plan.Start));
        }
        return new RewriteStep(plan.Start + WindowBytes, plan.BytesToStore(dataBytes, dataEnd));
    }

    /// <summary>Sends one Seek. The replicas may stop their search early, but only far beyond the window.</summary>
    private async ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call)
    {
        OpBuffer request = ordered.Rent();
        WireWriter writer = request.Begin(FileOp.Seek, file.Opener, file.Handle);
        writer.U64(offset);
        writer.U8((byte)target);
        byte[] body = new byte[sizeof(ulong) + 1];
        InvokeResult result = await ordered.ReadAsync(request.Written(writer), body, call);
        if (result.Status == Errno.ENXIO)
        {
            return RewriteStep.End;
        }
        return result.Status == Errno.Ok ? new WireReader(body).U64() : result.Status;
    }

    private async ValueTask<Errno> ConvertAsync(OpenFile file, long ctimeNanos, ulong start, int bytes, CallToken? call)
    {
        byte[] content = ArrayPool<byte>.Shared.Rent(bytes);
        // Drop the chunk map, which may be older than the change time that was read.
        file.Chunks?.Map = null;
        Outcome<int> read = await reader.ReadAsync(file, start, content.AsMemory(0, bytes), readsAhead: false, call);
        Outcome<ChunkAttachment> stored = read switch
        {
            { Failed: true } => read.Error,
            _ when read.Value < bytes || !await IsUnchangedAsync(file, ctimeNanos, call) => Errno.EBUSY,
            _ => await StoreAsync(content.AsMemory(0, bytes)),
        };
        ArrayPool<byte>.Shared.Return(content);
        if (stored.Failed)
        {
            return stored.Error;
        }
        RewriteMutation attach = new(file, stored.Value with { Offset = start, UnchangedNanos = ctimeNanos })
        {
            Delivery = Delivery.Background,
        };
        Errno status = await leases.MutateAsync(file.Inode, attach, call);
        chunks!.NoteRefusal(status);
        // The file's change time and block count have changed.
        events.StaleAttributes.Post(file.Handle);
        return status;
    }

    /// <summary>
    /// Checks that the content includes no later write. If a power failure undid that write during the upload, the
    /// Attach would find the earlier change time, succeed, and bring the write back.
    /// </summary>
    private async ValueTask<bool> IsUnchangedAsync(OpenFile file, long ctimeNanos, CallToken? call) =>
        await inodes.OpenAsync(file.Opener, file.Handle, withContent: false, call) is { Failed: false } now
        && now.Value.CtimeNanos == ctimeNanos;

    private async ValueTask<Outcome<ChunkAttachment>> StoreAsync(ReadOnlyMemory<byte> content)
    {
        if (!chunks!.HasReservation && await chunks.ReserveNowAsync() is not Errno.Ok and var refusal)
        {
            return refusal;
        }
        return await chunks.StoreAsync(content.Length, chunk => content.Span.CopyTo(chunk)) is { } stored
            ? stored : Errno.EAGAIN;
    }

    private sealed class RewriteMutation(OpenFile file, ChunkAttachment chunk)
        : Mutation(FileOp.Attach, file.Opener, file.Handle)
    {
        public override bool IsBulk => true;

        protected override int ArgumentBytes => ChunkAttachment.WireBytes;

        protected override void WriteArguments(ref WireWriter writer) => chunk.Write(ref writer);
    }
}

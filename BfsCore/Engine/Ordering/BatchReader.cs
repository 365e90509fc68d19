using BfsCore.Engine.Core;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Ordering;

/// <summary>Unpacks a PRE-PREPARE into a log entry, and finds and authenticates its requests.</summary>
internal sealed class BatchReader(ReplicaCore core, PendingRequests pending, RequestAuthenticator authenticator,
    OldBatches oldBatches)
{
    private readonly BatchDigest _digest = new(core.Config);

    /// <summary>Whether a batch is here whole. One that is in the message log is copied to the old batches.</summary>
    public bool Has(SeqNum seq, in Digest digest)
    {
        if (!oldBatches.Has(seq, digest) && core.Log.Find(seq) is { Complete: true } entry && entry.Digest == digest)
        {
            oldBatches.Keep(entry);
        }
        return oldBatches.Has(seq, digest);
    }

    /// <returns>False if the batch contradicts its own digest.</returns>
    public bool TryRead(LogEntry entry, in PrePrepare prePrepare)
    {
        ReadOnlySpan<byte> message = prePrepare.Message;
        PrePrepare.EntryReader reader = prePrepare.Entries(core.Format);
        while (reader.Next())
        {
            ref BatchItem item = ref entry.AddItem();
            item.ClientIndex = core.Config.RequesterIndex(reader.Client, reader.Slot);
            item.Slot = reader.Slot;
            item.Digest = reader.Digest;
            if (item.ClientIndex < 0)
            {
                return false;
            }
            if (reader.InlineBytes == 0)
            {
                FindBody(entry, ref item);
                continue;
            }
            item.InlineOffset = PrePrepare.HeaderBytes + reader.InlineOffset;
            item.InlineBytes = reader.InlineBytes;
            if (!TryAuthenticateInline(ref item, message))
            {
                return false;
            }
        }
        if (!reader.Complete || _digest.Of(entry, prePrepare.TimeNanos) != prePrepare.Digest)
        {
            return false;
        }
        message.CopyTo(entry.PrePrepareBuffer(message.Length));
        entry.SetPrePrepare(message.Length, prePrepare.Digest, prePrepare.TimeNanos);
        return true;
    }

    /// <summary>Fills an entry with a batch that <see cref="Has"/> has found.</summary>
    public void Restore(LogEntry entry, in Digest digest)
    {
        if (entry.HasPrePrepare && entry.Digest == digest)
        {
            return;
        }
        entry.DropPrePrepare(core.Pool);
        if (digest.IsZero)
        {
            entry.SetPrePrepare(0, default, 0);
            return;
        }
        OldBatch batch = oldBatches.Find(entry.Seq, digest)!;
        bool isValid = PrePrepare.TryParse(batch.PrePrepare, core.Format, out PrePrepare prePrepare)
            && TryRead(entry, prePrepare);
        BfsAssert.That(isValid);
        RestoreBodies(entry, batch);
        // What a NEW-VIEW decided is never re-proposed; whoever sent the batch may have made up its header.
        if (entry.Seq > core.View.DecidedThrough && prePrepare.View == core.View.Current)
        {
            entry.AdoptFlags(prePrepare.Flags);
        }
    }

    /// <summary>Takes a separate request from the slot that the item names, if it waits there.</summary>
    public void FindBody(LogEntry entry, ref BatchItem item)
    {
        if (pending.At(item.ClientIndex, item.Slot) is { } received && received.Digest == item.Digest
            && entry.HasRoomFor(received.SizeBytes))
        {
            RequestPool.AddReference(received);
            (item.Body, item.Authentic) = (received, true);
        }
    }

    private void RestoreBodies(LogEntry entry, OldBatch batch)
    {
        int body = 0;
        foreach (ref BatchItem item in entry.Items)
        {
            item.Authentic = true;
            if (item.InlineBytes == 0)
            {
                Request request = Request.Parse(batch.Bodies[body++], core.Format);
                // No digest covers the client that the PRE-PREPARE names; one covers the request itself.
                item.ClientIndex = core.Config.RequesterIndex(request.Client, request.Slot);
                item.Slot = request.Slot;
                if (request.IsBulk && item.Body is null)
                {
                    // With the digests of its blocks, the log can write it once.
                    _ = request.DigestIsRight(new Digest[ContentDigest.BlocksIn(request.OperationBytes)], out request);
                }
                item.Body ??= core.Pool.Keep(request, item.ClientIndex, authentic: true);
            }
        }
    }

    /// <summary>Conditions 1 and 3 of §3.2.2 for an inlined request; false if its digest is wrong.</summary>
    private bool TryAuthenticateInline(ref BatchItem item, ReadOnlySpan<byte> message)
    {
        if (!Request.TryParse(message.Slice(item.InlineOffset, item.InlineBytes), core.Format, out Request request)
            || !request.DigestIsRight())
        {
            return false;
        }
        item.Authentic = pending.At(item.ClientIndex, item.Slot)?.Digest == item.Digest
            || authenticator.IsAuthenticInBatch(request, item.ClientIndex);
        return true;
    }
}

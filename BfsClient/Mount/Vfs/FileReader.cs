using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>Reads file data that is not cached: in parallel pieces, and with readahead on slow networks.</summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class FileReader(MountStackOptions options, RpcClient rpc, ClientCache cache, InodeReader inodeReader,
    BackgroundWork work, Func<long> nowMicros, Action<TimeSpan, Action> after)
{
    private const int PieceBytes = FileLimits.MaxTransferBytes;

    /// <summary>With this many operations in flight readahead pauses, to leave slots to other calls.</summary>
    private const int MaxInFlight = 48;

    /// <summary>With shorter round trips, readahead saves less than its copy costs.</summary>
    private const long MinRoundTripMicros = 2_000;

    public ValueTask<Outcome<int>> ReadAsync(OpenFile file, ulong offset, Memory<byte> destination, CallToken? call)
    {
        if (options.MayPrefetch && options.RoundTripMicros() >= MinRoundTripMicros)
        {
            return ReadWithReadaheadAsync(file, offset, destination, call);
        }
        return destination.Length <= PieceBytes
            ? ReadPieceAsync(file, offset, destination, call) : ReadPiecesAsync(file, offset, destination, call);
    }

    /// <summary>Requests all pieces at once; the first short one is the end of the file.</summary>
    public async ValueTask<Outcome<int>> ReadPiecesAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        int count = (destination.Length + PieceBytes - 1) / PieceBytes;
        var pieces = new ValueTask<Outcome<int>>[count];
        for (int i = 0; i < count; i++)
        {
            int start = i * PieceBytes;
            Memory<byte> part = destination.Slice(start, Math.Min(PieceBytes, destination.Length - start));
#pragma warning disable CA2012 // Each is awaited once, below.
            pieces[i] = ReadPieceAsync(file, offset + (ulong)start, part, call);
#pragma warning restore CA2012
        }
        int total = 0;
        bool ended = false;
        Errno error = Errno.Ok;
        for (int i = 0; i < count; i++)
        {
            Outcome<int> piece = await pieces[i];
            if (ended)
            {
                continue;
            }
            error = piece.Error;
            total += piece.Value;
            ended = piece.Failed || piece.Value < Math.Min(PieceBytes, destination.Length - (i * PieceBytes));
        }
        return error != Errno.Ok ? error : total;
    }

    private ValueTask<Outcome<int>> ReadPieceAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call) => inodeReader.FetchDataAsync(file.Opener, file.Handle, offset, destination, call);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<int>> ReadWithReadaheadAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        long begunMicros = nowMicros();
        ReadaheadWindow window = file.StartReadahead(options.AttributeMicros);
        List<ReadaheadWindow.Part> parts = window.Begin(file.Inode.Cached, offset, destination.Length, begunMicros);
        int covered = parts.Count == 0 ? 0 : (int)Math.Min(parts[^1].End - offset, (ulong)destination.Length);
        ValueTask<Outcome<int>> rest = covered == destination.Length
            ? new(0) : ReadPiecesAsync(file, offset + (ulong)covered, destination[covered..], call);
        FillWindow(file);
        Outcome<int> outcome = 0;
        foreach (ReadaheadWindow.Part part in parts)
        {
            await part.Arrived.WaitAsync();
            Outcome<int> bytes = part.Bytes;
            int start = (int)(offset + (ulong)outcome.Value - part.Offset);
            int count = Math.Clamp(bytes.Value - start, 0, destination.Length - outcome.Value);
            part.Data.AsSpan(start, count).CopyTo(destination.Span[outcome.Value..]);
            outcome = bytes.Failed ? bytes : outcome.Value + count;
            if (bytes.Failed || bytes.Value < part.Data.Length)
            {
                break;
            }
        }
        Outcome<int> last = await rest;
        window.End(destination.Length, begunMicros, nowMicros());
        if (outcome.Failed || outcome.Value < covered)
        {
            return outcome;
        }
        return last.Failed ? last : outcome.Value + last.Value;
    }

    private void FillWindow(OpenFile file)
    {
        ulong size = file.Attributes.SizeBytes, end = file.Mark.Exists ? EncryptedBlocks.StoredSize(size) : size;
        while (file.Readahead is { NextWanted: { } next } window && next < end && rpc.Outstanding < MaxInFlight)
        {
            var part = new ReadaheadWindow.Part(next, PieceBytes, cache.Stamp(), file.Inode.Cached.Last.CtimeNanos);
            window.Add(part);
            work.Start(FetchAsync(file, part));
            if (!window.HasExpiryTimer)
            {
                ArmExpiryTimer(file.Inode.Cached, window);
            }
        }
    }

    private void ArmExpiryTimer(CachedInode inode, ReadaheadWindow window)
    {
        window.HasExpiryTimer = true;
        after(TimeSpan.FromMicroseconds(options.AttributeMicros), () =>
        {
            window.HasExpiryTimer = false;
            if (window.DropExpired(inode))
            {
                ArmExpiryTimer(inode, window);
            }
        });
    }

    private async ValueTask FetchAsync(OpenFile file, ReadaheadWindow.Part part)
    {
        try
        {
            part.Bytes = await ReadPieceAsync(file, part.Offset, part.Data, call: null);
        }
        catch (Exception e) when (e is not UntrustedStateException)
        {
            cache.NoteFailure("a readahead fails with EIO", e);
            part.Bytes = Errno.EIO;
        }
        part.Arrived.Set();
        FillWindow(file);
    }
}

using BfsCore.FileProtocol;

using System.Runtime.CompilerServices;

namespace BfsClient.FileSystem;

// Large files that are read from one end to the other.
public sealed partial class RemoteFileSystem
{
    /// <summary>With so many operations under way nothing is asked for ahead: others want to be answered.</summary>
    private const int ManyOperations = 48;

    /// <summary>With shorter round trips nobody waits long enough to be worth the copying.</summary>
    private const long LongWayMicros = 2_000;

    /// <summary>How long a packet and its answer are on their way to most replicas; 0 if that is not known.</summary>
    public Func<long> RoundTripMicros { get; set; } = () => 0;

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<Outcome<int>> ReadInOrderAsync(OpenFile file, ulong offset, Memory<byte> destination,
        CallToken? call)
    {
        long begunMicros = _nowMicros();
        ReadaheadWindow ahead = file.Readahead ??= new ReadaheadWindow(_options.AttributeMicros);
        List<ReadaheadWindow.Part> parts =
            ahead.Begin(file.Inode.Cached, offset, destination.Length, begunMicros);
        int asked = parts.Count == 0 ? 0 : (int)Math.Min(parts[^1].End - offset, (ulong)destination.Length);
        ValueTask<Outcome<int>> rest = asked == destination.Length
            ? new(0) : ReadPiecesAsync(file, offset + (ulong)asked, destination[asked..], call);
        AskAhead(file);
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
        ahead.End(destination.Length, begunMicros, _nowMicros());
        return outcome.Failed || outcome.Value < asked ? outcome
            : last.Failed ? last : outcome.Value + last.Value;
    }

    private void AskAhead(OpenFile file)
    {
        while (file.Readahead is { NextWanted: { } next } ahead && next < file.Attributes.SizeBytes
            && _drive.Outstanding < ManyOperations)
        {
            var part = new ReadaheadWindow.Part(next, PieceBytes, _drive.Ask(), file.Inode.Cached.Last.CtimeNanos);
            ahead.Add(part);
            _work.Start(FetchAsync(file, part));
            if (!ahead.HasExpiryTimer)
            {
                Watch(file.Inode.Cached, ahead);
            }
        }
    }

    private void Watch(CachedInode file, ReadaheadWindow ahead)
    {
        ahead.HasExpiryTimer = true;
        _after(TimeSpan.FromMicroseconds(_options.AttributeMicros), () =>
        {
            ahead.HasExpiryTimer = false;
            if (ahead.DropExpired(file))
            {
                Watch(file, ahead);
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
            _drive.NoteFailure("a readahead fails with EIO", e);
            part.Bytes = Errno.EIO;
        }
        part.Arrived.Set();
        AskAhead(file);
    }
}

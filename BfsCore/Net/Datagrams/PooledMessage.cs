using System.Buffers;
using System.Runtime.InteropServices;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Net.Datagrams;

/// <summary>A message in a pooled buffer, which returns to the pool when its last holder releases it.</summary>
internal sealed class PooledMessage
{
    /// <summary>A short message counts as this long, so that a bound on bytes bounds messages too.</summary>
    private const int MinCostBytes = 8 << 10;

    /// <summary>The collector does not normally move an array of this length, so it stays aligned.</summary>
    private const int LargeBytes = 85_000;

    private const int PageBytes = ContentDigest.BlockBytes;

    private readonly byte[] _array;
    private readonly int _start;
    private int _holders = 1;
    private int _blocks;

    public unsafe PooledMessage(int length)
    {
        Length = length;
        int bytes = length + ((1 + (length / PageBytes)) * Digest.SizeBytes);
        _array = ArrayPool<byte>.Shared.Rent(length < PageBytes ? bytes : bytes + (2 * PageBytes));
        if (_array.Length >= LargeBytes)
        {
            _start = (int)(-(nint)Unsafe.AsPointer(ref _array[0]) & (PageBytes - 1));
        }
    }

    /// <summary>
    /// With space after the message: for a seal, and then for its page digests, up to a whole page. A large one begins
    /// at a page, for direct I/O.
    /// </summary>
    public Span<byte> Buffer => _array.AsSpan(_start);

    public int Length { get; }

    public ReadOnlySpan<byte> Bytes => _array.AsSpan(_start, Length);

    public Memory<byte> Memory => _array.AsMemory(_start, Length);

    /// <summary>Empty unless <see cref="HashBlocks"/> has found a request.</summary>
    public Span<Digest> Blocks => DigestRoom[.._blocks];

    private Span<Digest> DigestRoom => MemoryMarshal.Cast<byte, Digest>(Buffer[Length..]);

    /// <summary>What a message counts in queues and against a sender's credit.</summary>
    public static int CostOf(int messageBytes) => Math.Max(messageBytes, MinCostBytes);

    public static PooledMessage CopyOf(ReadOnlySpan<byte> message)
    {
        var copy = new PooledMessage(message.Length);
        message.CopyTo(copy.Buffer);
        return copy;
    }

    public void HashBlocks(MessageFormat format) => _blocks = Request.HashBlocks(Bytes, format, DigestRoom);

    public PooledMessage Hold()
    {
        Interlocked.Increment(ref _holders);
        return this;
    }

    public void Release()
    {
        if (Interlocked.Decrement(ref _holders) == 0)
        {
            ArrayPool<byte>.Shared.Return(_array);
        }
    }
}

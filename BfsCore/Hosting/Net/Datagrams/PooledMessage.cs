using System.Buffers;
using System.Runtime.InteropServices;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Hosting.Net;

/// <summary>A message in a pooled buffer, which returns to the pool when its last holder releases it.</summary>
internal sealed class PooledMessage(int length)
{
    /// <summary>A short message counts as this long, so that a bound on bytes bounds messages too.</summary>
    private const int MinCostBytes = 8 << 10;

    private int _holders = 1;
    private int _blocks;

    /// <summary>With space after the message: for a seal, and then for <see cref="Blocks"/>.</summary>
    public byte[] Buffer { get; } = ArrayPool<byte>.Shared.Rent(
        length + ((1 + (length / ContentDigest.BlockBytes)) * Digest.SizeBytes));

    public int Length => length;

    public ReadOnlySpan<byte> Bytes => Buffer.AsSpan(0, length);

    /// <summary>Empty unless <see cref="HashBlocks"/> has found a request.</summary>
    public Span<Digest> Blocks => DigestRoom[.._blocks];

    private Span<Digest> DigestRoom => MemoryMarshal.Cast<byte, Digest>(Buffer.AsSpan(length));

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
            ArrayPool<byte>.Shared.Return(Buffer);
        }
    }
}

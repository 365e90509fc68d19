using System.Buffers;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Buffers for replies with data. The largest are pooled here: the shared pool would round a megabyte and a header up
/// to two, and release them to the garbage collector.
/// </summary>
internal sealed class ReadBuffers
{
    /// <summary>Up to this size the shared pool serves, bytes.</summary>
    private const int SmallBytes = 128 * 1024;

    private const int LargeBytes = FuseConstants.MaxTransferBytes + FuseConstants.HeadroomBytes;
    private const int MaxPooled = 8;

    private readonly Stack<byte[]> _large = new();

    /// <param name="count">Bytes of data; the reply's header is added.</param>
    public byte[] Rent(int count)
    {
        int needed = count + Unsafe.SizeOf<FuseOutHeader>();
        if (needed <= SmallBytes)
        {
            return ArrayPool<byte>.Shared.Rent(needed);
        }
        return _large.TryPop(out byte[]? buffer) ? buffer : GC.AllocateUninitializedArray<byte>(LargeBytes);
    }

    public void Return(byte[] buffer)
    {
        if (buffer.Length != LargeBytes)
        {
            ArrayPool<byte>.Shared.Return(buffer);
        }
        else if (_large.Count < MaxPooled)
        {
            _large.Push(buffer);
        }
    }
}

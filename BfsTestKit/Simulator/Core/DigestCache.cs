using System.Numerics;
using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Crypto;

namespace BfsSim;

/// <summary>
/// Remembers this thread's digests of page-sized messages until it is disposed. All replicas hash the same pages, and
/// their scrubbers do so again and again. A hit compares every byte, so a damaged page gets its own digest.
/// </summary>
internal sealed class DigestCache : IDisposable
{
    private const int MinBytes = 1024, MaxBytes = 16 << 10;

    private readonly (byte[]? Message, Digest Digest)[] _slots = new (byte[]?, Digest)[8192];

    public DigestCache() => Sha256.Cache = message =>
        message.Length is < MinBytes or > MaxBytes ? Sha256.Compute(message) : Of(message);

    public void Dispose() => Sha256.Cache = null;

    private Digest Of(ReadOnlySpan<byte> message)
    {
        uint checksum = 0;
        foreach (ulong word in MemoryMarshal.Cast<byte, ulong>(message))
        {
            checksum = BitOperations.Crc32C(checksum, word);
        }
        ref (byte[]? Message, Digest Digest) slot = ref _slots[checksum % _slots.Length];
        if (!message.SequenceEqual(slot.Message))
        {
            slot = (message.ToArray(), Sha256.Compute(message));
        }
        return slot.Digest;
    }
}

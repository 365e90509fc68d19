using System.Net;
using System.Numerics;
using System.Runtime.InteropServices;

namespace BfsCore.Net.Datagrams;

/// <summary>
/// Lets the retransmissions of a message in plain fragments complete each other. A receiver whose socket buffer is
/// smaller than the message gets only the first fragments of each attempt. So all attempts have the same number, and
/// each begins with another fragment.
/// </summary>
internal sealed class PlainAttempts
{
    /// <summary>The MACs and the signature at the end of a message may differ between attempts.</summary>
    private const int ProofBytes = 1_024;

    /// <summary>2^32 divided by the golden ratio: its multiples always fall into one of the largest gaps.</summary>
    private const uint GoldenStep = 0x9E3779B9;

    private const int MaxTracked = 4_096;

    private readonly Dictionary<(int Receiver, uint Number), uint> _attempts = [];

    /// <returns>The message's number, and the index of the fragment to begin with.</returns>
    public (uint Number, int First) Next(SocketAddress to, ReadOnlySpan<byte> message, int fragments)
    {
        uint number = (uint)message.Length;
        foreach (ulong word in MemoryMarshal.Cast<byte, ulong>(message[..^ProofBytes]))
        {
            number = BitOperations.Crc32C(number, word);
        }
        if (_attempts.Count == MaxTracked)
        {
            _attempts.Clear();
        }
        uint attempt = CollectionsMarshal.GetValueRefOrAddDefault(_attempts, (to.GetHashCode(), number), out _)++;
        return (number, (int)((ulong)unchecked(attempt * GoldenStep) * (ulong)fragments >> 32));
    }
}

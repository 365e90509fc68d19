using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;
using System.Runtime.Intrinsics.X86;
using BfsCore.Model;

namespace BfsDrive.Chunks;

/// <summary>GF(2^8) modulo x^8 + x^4 + x^3 + x^2 + 1. Addition is XOR.</summary>
internal static class GaloisField
{
    private const int Polynomial = 0x11D;

    public static byte Multiply(byte a, byte b)
    {
        int product = 0;
        for (int shifted = a; b != 0; b >>= 1)
        {
            if ((b & 1) != 0)
            {
                product ^= shifted;
            }
            shifted <<= 1;
            if (shifted > byte.MaxValue)
            {
                shifted ^= Polynomial;
            }
        }
        return (byte)product;
    }

    /// <summary>The 254th power, because the 255th of every element but zero is 1.</summary>
    public static byte Inverse(byte a)
    {
        byte inverse = 1;
        for (int bit = 1; bit < 8; bit++)
        {
            a = Multiply(a, a);
            inverse = Multiply(inverse, a);
        }
        return inverse;
    }

    /// <summary>
    /// Adds a multiple of one array to another. A product is the sum of those of its two halves, which a shuffle looks
    /// up for a whole vector (Plank, Greenan and Miller, FAST 2013).
    /// </summary>
    /// <param name="source">A multiple of 32 bytes.</param>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public static void AddMultiple(Span<byte> sum, byte factor, ReadOnlySpan<byte> source)
    {
        BfsAssert.That(sum.Length == source.Length && sum.Length % Vector256<byte>.Count == 0);
        Span<byte> products = stackalloc byte[32];
        for (int half = 0; half < 16; half++)
        {
            products[half] = Multiply(factor, (byte)half);
            products[16 + half] = Multiply(factor, (byte)(half << 4));
        }
        Vector128<byte> low = Vector128.Create<byte>(products), high = Vector128.Create<byte>(products[16..]);
        if (Avx2.IsSupported)
        {
            Add(MemoryMarshal.Cast<byte, Vector256<byte>>(sum), Vector256.Create(low, low),
                Vector256.Create(high, high), MemoryMarshal.Cast<byte, Vector256<byte>>(source));
        }
        else
        {
            Add(MemoryMarshal.Cast<byte, Vector128<byte>>(sum), low, high,
                MemoryMarshal.Cast<byte, Vector128<byte>>(source));
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static void Add(Span<Vector256<byte>> sum, Vector256<byte> low, Vector256<byte> high,
        ReadOnlySpan<Vector256<byte>> source)
    {
        var mask = Vector256.Create((byte)0x0F);
        for (int i = 0; i < sum.Length; i++)
        {
            sum[i] ^= Avx2.Shuffle(low, source[i] & mask) ^ Avx2.Shuffle(high, source[i] >>> 4);
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static void Add(Span<Vector128<byte>> sum, Vector128<byte> low, Vector128<byte> high,
        ReadOnlySpan<Vector128<byte>> source)
    {
        var mask = Vector128.Create((byte)0x0F);
        for (int i = 0; i < sum.Length; i++)
        {
            sum[i] ^= Vector128.ShuffleNative(low, source[i] & mask) ^ Vector128.ShuffleNative(high, source[i] >>> 4);
        }
    }
}

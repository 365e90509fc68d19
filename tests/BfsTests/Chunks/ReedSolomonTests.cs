using System.Numerics;
using System.Runtime.InteropServices;
using BfsDrive.Chunks;
using BfsSim;

namespace BfsTests.Chunks;

public sealed class ReedSolomonTests
{
    private const int Bytes = 4096;

    [Fact]
    public void Every_element_but_zero_has_an_inverse() => Assert.All(Enumerable.Range(1, 255),
        a => Assert.Equal(1, GaloisField.Multiply((byte)a, GaloisField.Inverse((byte)a))));

    [Fact]
    public void Vectors_give_the_same_products_as_single_bytes()
    {
        byte[] all = [.. Enumerable.Range(0, 256).Select(value => (byte)value)];
        foreach (byte factor in all)
        {
            byte[] sum = [.. all];
            GaloisField.AddMultiple(sum, factor, all);
            Assert.Equal(all.Select(value => (byte)(value ^ GaloisField.Multiply(factor, value))), sum);
        }
    }

    [Theory]
    [InlineData(2, 4, 6)]
    [InlineData(3, 7, 35)]
    [InlineData(4, 10, 210)]
    public void Any_k_fragments_yield_every_fragment(int k, int n, int subsets)
    {
        byte[][] fragments = Encode(k, n);
        int[] sets = [.. Enumerable.Range(0, 1 << n).Where(set => BitOperations.PopCount((uint)set) == k)];
        Assert.Equal(subsets, sets.Length);
        foreach (int set in sets)
        {
            // Fragments arrive in any order.
            int[] known = [.. Enumerable.Range(set, n).Select(i => i % n).Where(i => ((set >> i) & 1) != 0)];
            for (int wanted = 0; wanted < n; wanted++)
            {
                Assert.True(Derive(fragments, known, wanted).AsSpan().SequenceEqual(fragments[wanted]));
            }
        }
    }

    /// <summary>Intel's library, from Debian's libisal2.</summary>
    [Theory]
    [InlineData(2, 4)]
    [InlineData(3, 7)]
    [InlineData(22, 64)]
    public unsafe void The_code_is_that_of_ISA_L(int k, int n)
    {
        nint library = NativeLibrary.Load("libisal.so.2");
        var makeMatrix =
            (delegate* unmanaged<byte*, int, int, void>)NativeLibrary.GetExport(library, "gf_gen_cauchy1_matrix");
        var makeTables =
            (delegate* unmanaged<int, int, byte*, byte*, void>)NativeLibrary.GetExport(library, "ec_init_tables");
        var encode = (delegate* unmanaged<int, int, int, byte*, byte**, byte**, void>)NativeLibrary.GetExport(library,
            "ec_encode_data");
        byte[][] own = Encode(k, n);
        byte[] theirs = [.. own.Take(k).SelectMany(data => data), .. new byte[(n - k) * Bytes]];
        byte** starts = stackalloc byte*[n];
        fixed (byte* matrix = new byte[n * k], tables = new byte[32 * k * (n - k)], first = theirs)
        {
            for (int i = 0; i < n; i++)
            {
                starts[i] = first + (i * Bytes);
            }
            makeMatrix(matrix, n, k);
            makeTables(k, n - k, matrix + (k * k), tables);
            encode(Bytes, k, n - k, tables, starts, starts + k);
        }
        Assert.True(theirs.SequenceEqual(own.SelectMany(fragment => fragment)));
    }

    private static byte[][] Encode(int k, int n)
    {
        var random = new SimRandom((ulong)n);
        byte[][] data = [.. Enumerable.Range(0, k).Select(_ => new byte[Bytes])];
        Array.ForEach(data, fragment => random.Fill(fragment));
        return [.. data, .. Enumerable.Range(k, n - k).Select(i => Derive(data, [.. Enumerable.Range(0, k)], i))];
    }

    private static byte[] Derive(byte[][] fragments, int[] known, int wanted)
    {
        byte[] fragment = new byte[Bytes];
        Array.Fill(fragment, byte.MaxValue);
        ReedSolomon.Derive([.. known.Select(i => (i, (ReadOnlyMemory<byte>)fragments[i]))], wanted, fragment);
        return fragment;
    }
}

namespace BfsDrive.Chunks;

/// <summary>
/// A systematic Reed-Solomon code: the first k fragments are the data, and the others are its product with a Cauchy
/// matrix, the same as ISA-L's gf_gen_cauchy1_matrix. Any k fragments yield every other.
/// </summary>
internal static class ReedSolomon
{
    /// <summary>Computes one fragment from k others.</summary>
    /// <param name="known">The k known fragments. Their indexes must be distinct.</param>
    public static void Derive(ReadOnlySpan<(int Index, ReadOnlyMemory<byte> Bytes)> known, int wanted,
        Span<byte> fragment)
    {
        byte[] factors = FactorsFor(known, wanted);
        fragment.Clear();
        for (int i = 0; i < known.Length; i++)
        {
            GaloisField.AddMultiple(fragment, factors[i], known[i].Bytes.Span);
        }
    }

    /// <summary>The coefficient with which a data fragment enters another fragment.</summary>
    private static byte FactorOf(int data, int fragment, int dataFragments)
    {
        if (fragment < dataFragments)
        {
            return fragment == data ? (byte)1 : (byte)0;
        }
        return GaloisField.Inverse((byte)(fragment ^ data));
    }

    /// <summary>Solves for the multiples of the known fragments that add up to the wanted one (Gauss-Jordan).</summary>
    private static byte[] FactorsFor(ReadOnlySpan<(int Index, ReadOnlyMemory<byte> Bytes)> known, int wanted)
    {
        int k = known.Length;
        // One equation for each data fragment, with the right side in the last column.
        var rows = new byte[k][];
        for (int data = 0; data < k; data++)
        {
            rows[data] = new byte[k + 1];
            for (int i = 0; i <= k; i++)
            {
                rows[data][i] = FactorOf(data, i < k ? known[i].Index : wanted, k);
            }
        }
        for (int column = 0; column < k; column++)
        {
            Eliminate(rows, column);
        }
        return [.. rows.Select(row => row[k])];
    }

    private static void Eliminate(byte[][] rows, int column)
    {
        int found = Array.FindIndex(rows, column, row => row[column] != 0);
        (rows[column], rows[found]) = (rows[found], rows[column]);
        byte[] pivot = rows[column];
        byte scale = GaloisField.Inverse(pivot[column]);
        for (int i = 0; i < pivot.Length; i++)
        {
            pivot[i] = GaloisField.Multiply(pivot[i], scale);
        }
        foreach (byte[] row in rows)
        {
            byte factor = row == pivot ? (byte)0 : row[column];
            for (int i = 0; i < row.Length; i++)
            {
                row[i] ^= GaloisField.Multiply(factor, pivot[i]);
            }
        }
    }
}

namespace BfsDrive.Protocol;

/// <summary>
/// The mask of a unit of a chunk: bit i % 8 of byte i / 8 is set if the file's pages hide byte i. An empty mask has no
/// bit set.
/// </summary>
internal static class MaskBits
{
    public static bool IsSet(ReadOnlySpan<byte> mask, int bit) =>
        !mask.IsEmpty && ((mask[bit / 8] >> (bit % 8)) & 1) != 0;

    public static bool AreSet(ReadOnlySpan<byte> mask, int from, int to) =>
        from >= to || (IsSet(mask, from) && RunEnd(mask, from, to) == to);

    /// <summary>Where the bits that equal the first one end, at most at <paramref name="to"/>.</summary>
    public static int RunEnd(ReadOnlySpan<byte> mask, int from, int to)
    {
        bool isSet = IsSet(mask, from);
        int bit = mask.IsEmpty ? to : from;
        while (bit < to && IsSet(mask, bit) == isSet)
        {
            int same = bit % 8 == 0 ? mask[(bit / 8)..].IndexOfAnyExcept(isSet ? byte.MaxValue : byte.MinValue) : 0;
            bit = same < 0 ? to : bit + Math.Max(1, 8 * same);
        }
        return Math.Min(bit, to);
    }

    public static void Set(Span<byte> mask, int from, int to)
    {
        for (; from < to && from % 8 != 0; from++)
        {
            mask[from / 8] |= (byte)(1 << (from % 8));
        }
        for (; from < to && to % 8 != 0; to--)
        {
            mask[(to - 1) / 8] |= (byte)(1 << ((to - 1) % 8));
        }
        mask[(from / 8)..(to / 8)].Fill(byte.MaxValue);
    }
}

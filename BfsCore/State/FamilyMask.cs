using System.Numerics;

namespace BfsCore.State;

/// <summary>Sets of pages within a <em>family</em> of 64 siblings, one bit for each.</summary>
internal static class FamilyMask
{
    /// <summary>A read from the disk covers aligned groups of 64 KB, which take little longer than one page.</summary>
    public const int GroupPages = 16;

    private const int Fanout = TreeLayout.Fanout;

    public static ulong Of(long page) => 1UL << (int)(page & (Fanout - 1));

    /// <summary>The pages of a range that lie in the family of its first.</summary>
    /// <param name="count">Positive.</param>
    public static ulong Of(long firstPage, long count) =>
        ulong.MaxValue >> (int)Math.Max(0, Fanout - count) << (int)(firstPage & (Fanout - 1));

    public static long FirstPage(long family, ulong pages) =>
        (family * Fanout) + BitOperations.TrailingZeroCount(pages);

    /// <summary>The first page of the next family.</summary>
    public static long EndOfFamily(long page) => (page | (Fanout - 1)) + 1;

    /// <summary>All pages of the groups that hold any of these.</summary>
    public static ulong WholeGroups(ulong pages)
    {
        ulong groups = 0;
        for (int first = 0; first < Fanout; first += GroupPages)
        {
            ulong group = Of(first, GroupPages);
            if ((pages & group) != 0)
            {
                groups |= group;
            }
        }
        return groups;
    }
}

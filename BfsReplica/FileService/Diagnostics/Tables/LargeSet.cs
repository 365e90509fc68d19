using System.Numerics;

namespace BfsReplica.FileService.Diagnostics.Tables;

/// <summary>A set of numbers from 0, such as blocks or inodes, with a bit for each.</summary>
internal sealed class LargeSet(Workspace workspace)
{
    private const int WordBits = 64;

    private readonly LargeArray<ulong> _words = new(workspace);

    public long Count { get; private set; }

    /// <summary>Ascending.</summary>
    public IEnumerable<long> Members
    {
        get
        {
            for (long member = Next(0); member >= 0; member = Next(member + 1))
            {
                yield return member;
            }
        }
    }

    public bool Contains(long number) => (_words[number / WordBits] & BitOf(number)) != 0;

    /// <returns>Whether it is new.</returns>
    public bool Add(long number)
    {
        ref ulong word = ref _words.Change(number / WordBits);
        if ((word & BitOf(number)) != 0)
        {
            return false;
        }
        word |= BitOf(number);
        Count++;
        return true;
    }

    public void AddAll(IEnumerable<long> numbers)
    {
        foreach (long number in numbers)
        {
            Add(number);
        }
    }

    public void Remove(long number)
    {
        if (Contains(number))
        {
            _words.Change(number / WordBits) &= ~BitOf(number);
            Count--;
        }
    }

    public void Clear()
    {
        if (Count > 0)
        {
            _words.Clear();
            Count = 0;
        }
    }

    /// <summary>The first member from a number on, or -1.</summary>
    public long Next(long from)
    {
        long index = from / WordBits;
        ulong rest = _words[index] & ~(BitOf(from) - 1);
        if (rest != 0)
        {
            return (index * WordBits) + BitOperations.TrailingZeroCount(rest);
        }
        int perChunk = LargeArray<ulong>.PerChunk;
        for (index++; index < _words.End; index += perChunk - (index % perChunk))
        {
            ReadOnlySpan<ulong> words = _words.From(index);
            if (words.IndexOfAnyExcept(0ul) is >= 0 and var found)
            {
                return ((index + found) * WordBits) + BitOperations.TrailingZeroCount(words[found]);
            }
        }
        return -1;
    }

    private static ulong BitOf(long number) => 1ul << (int)(number % WordBits);
}

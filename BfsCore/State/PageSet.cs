using System.Numerics;
using BfsCore.Platform;

namespace BfsCore.State;

/// <summary>
/// A set of page numbers or other indexes, as a hierarchical bitmap: each level has one bit per nonzero word of the
/// level below. Finding the next member takes one step per level, however sparse the set is.
/// </summary>
internal sealed unsafe class PageSet : IDisposable
{
    private const int WordBits = 6;
    private const int LastBit = (1 << WordBits) - 1;

    /// <summary>A set that becomes empty releases its memory if it has used more words than this since.</summary>
    private const int MaxIdleWords = 4096;

    private SparseMemory _memory;
    private long _wordsUsed;
    private ulong*[] _levels;
    private long[] _words;

    public PageSet(long pages)
    {
        var words = new List<long>();
        for (long items = Math.Max(pages, 1); words.Count == 0 || items > 1; items = words[^1])
        {
            words.Add((items + LastBit) >> WordBits);
        }
        _words = [.. words];
        _memory = new SparseMemory(_words.Sum() * sizeof(ulong));
        _levels = new ulong*[_words.Length];
        var next = (ulong*)_memory.Start;
        for (int level = 0; level < _levels.Length; next += _words[level++])
        {
            _levels[level] = next;
        }
    }

    public long Count { get; private set; }

    public bool Contains(long page) => (_levels[0][page >> WordBits] & Bit(page)) != 0;

    public void Add(long page)
    {
        if (Contains(page))
        {
            return;
        }
        Count++;
        foreach (ulong* level in _levels)
        {
            ulong* word = level + (page >> WordBits);
            bool isKnownAbove = *word != 0;
            *word |= Bit(page);
            if (isKnownAbove)
            {
                return;
            }
            _wordsUsed++;
            page >>= WordBits;
        }
    }

    public void Remove(long page)
    {
        if (!Contains(page))
        {
            return;
        }
        if (Count == 1 && _wordsUsed > MaxIdleWords)
        {
            Clear();
            return;
        }
        Count--;
        foreach (ulong* level in _levels)
        {
            ulong* word = level + (page >> WordBits);
            *word &= ~Bit(page);
            if (*word != 0)
            {
                return;
            }
            page >>= WordBits;
        }
    }

    public void AddAll(PageSet other)
    {
        for (long page = other.Next(0); page >= 0; page = other.Next(page + 1))
        {
            Add(page);
        }
    }

    /// <summary>Makes room for more pages, and keeps the members.</summary>
    public void Grow(long pages)
    {
        using var other = new PageSet(pages);
        other.AddAll(this);
        (_levels, _words) = (other._levels, other._words);
        (_memory, other._memory) = (other._memory, _memory);
    }

    public void Clear()
    {
        if (Count > 0)
        {
            _memory.Clear();
            (Count, _wordsUsed) = (0, 0);
        }
    }

    /// <summary>The first page in it from <paramref name="page"/> on, or -1.</summary>
    public long Next(long page)
    {
        for (int level = 0; level < _levels.Length && page >> WordBits < _words[level]; level++)
        {
            ulong rest = _levels[level][page >> WordBits] & (ulong.MaxValue << (int)(page & LastBit));
            if (rest != 0)
            {
                page = (page & ~(long)LastBit) + BitOperations.TrailingZeroCount(rest);
                while (level-- > 0)
                {
                    page = (page << WordBits) + BitOperations.TrailingZeroCount(_levels[level][page]);
                }
                return page;
            }
            page = (page >> WordBits) + 1;
        }
        return -1;
    }

    public void Dispose() => _memory.Dispose();

    private static ulong Bit(long page) => 1UL << (int)(page & LastBit);
}

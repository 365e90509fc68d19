using System.Text;
using BfsCore.State;

namespace BfsCore.Collections;

/// <summary>
/// Dictionaries and logs in a region of replicated state, for services that do not want to lay out bytes themselves.
/// They allocate and free pages as needed, identically on every replica. They cache nothing outside the region, so a
/// rollback needs no action.
/// </summary>
public sealed class StateCollections
{
    /// <summary>The most collections in one region.</summary>
    public const int Most = RegionPages.MaxCollections;

    private readonly RegionPages _pages;
    private readonly PageTree _tree;

    /// <param name="region">Used by these collections alone.</param>
    /// <exception cref="ArgumentException">It holds something else.</exception>
    public StateCollections(StateRegion region)
    {
        _pages = new RegionPages(region);
        _tree = new PageTree(_pages);
    }

    /// <summary>The free space in bytes, a multiple of 4096.</summary>
    public long FreeBytes => _pages.Available * RegionPages.PageBytes;

    /// <summary>The dictionary of that name; an empty one if nothing was put there yet.</summary>
    /// <param name="name">At most 43 bytes of UTF-8.</param>
    public StateDictionary Dictionary(string name) => new(_pages, _tree, NameBytes(name));

    /// <summary>The log of that name; an empty one if nothing was put there yet.</summary>
    /// <param name="name">At most 43 bytes of UTF-8; not a dictionary's.</param>
    public StateLog Log(string name) => new(_pages, _tree, NameBytes(name));

    private static byte[] NameBytes(string name)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(name);
        return bytes.Length is > 0 and <= RegionPages.MaxNameBytes ? bytes
            : throw new ArgumentException(
                $"the name of a collection has 1 to {RegionPages.MaxNameBytes} bytes", nameof(name));
    }
}

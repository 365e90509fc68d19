using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// What snapshots need to know about one page of the region: 32 bytes. Links are page numbers of 36 bits; 0 is none.
/// The same page can have older versions elsewhere, and hold an older version of another page.
/// </summary>
[StructLayout(LayoutKind.Sequential)]
internal struct PageVersion
{
    private const int HighBits = 4;
    private const uint HighMask = (1 << HighBits) - 1;

    /// <summary>The epoch in which the page got its content; or an earlier one, if no snapshot lies between.</summary>
    public uint Birth;

    /// <summary>Of a copy: the birth of the content that it preserves, and its key in the tree of copies.</summary>
    public uint CopyBirth;

    private InlineArray5<uint> _low;
    private uint _high;

    /// <summary>The root of the search tree of this page's copies.</summary>
    public long Copies { readonly get => Get(0); set => Set(0, value); }

    /// <summary>Of a copy: the page whose former content it holds.</summary>
    public long Origin { readonly get => Get(1); set => Set(1, value); }

    /// <summary>Of a copy: its subtrees.</summary>
    public long Older { readonly get => Get(2); set => Set(2, value); }
    public long Newer { readonly get => Get(3); set => Set(3, value); }

    /// <summary>Of a copy, or of a block that only snapshots still contain: the next one in its dead list.</summary>
    public long NextDead { readonly get => Get(4); set => Set(4, value); }

    /// <summary>Of a page in a dead list: the birth of its content.</summary>
    public readonly uint ContentBirth => Origin != 0 ? CopyBirth : Birth;

    private readonly long Get(int link) => Halves.Join((_high >> (link * HighBits)) & HighMask, _low[link]);

    private void Set(int link, long page)
    {
        (uint high, _low[link]) = Halves.Of(page);
        _high = (_high & ~(HighMask << (link * HighBits))) | (high << (link * HighBits));
    }
}

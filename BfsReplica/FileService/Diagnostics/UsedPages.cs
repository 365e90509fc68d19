using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Diagnostics;

/// <summary>Enumerates a volume's tables without reading their blank pages, which are most of a large drive.</summary>
/// <param name="next">The first page of the region from a given one on that may not be blank; negative if none.</param>
internal sealed class UsedPages(Volume volume, Func<long, long> next)
{
    private const int InodesPerPage = VolumeLayout.InodesPerPage;

    /// <summary>The first page of the region from this one on that may not be blank; negative if none.</summary>
    public long Next(long page) => next(page);

    /// <summary>The inodes that have a mode, links or flags, whatever the bitmap says.</summary>
    /// <param name="isKnown">Tells which to leave out, without reading them.</param>
    public IEnumerable<uint> Inodes(Func<long, bool>? isKnown = null)
    {
        VolumeLayout layout = volume.Layout;
        foreach (long index in Of(Part.InodeTable, (layout.InodeCount / InodesPerPage) + 1))
        {
            uint first = (uint)index * InodesPerPage;
            for (uint number = Math.Max(1, first); number < first + InodesPerPage && number <= layout.InodeCount;
                number++)
            {
                if (isKnown?.Invoke(number) != true
                    && volume.GetInode(number) is not { Mode: 0, Nlink: 0, Flags: InodeFlags.None })
                {
                    yield return number;
                }
            }
        }
    }

    /// <summary>The bits that are set in a bitmap, ascending.</summary>
    public IEnumerable<long> SetBits(Part bitmap, long bits)
    {
        foreach (long index in Of(bitmap, (bits + Bitmap.BitsPerPage - 1) / Bitmap.BitsPerPage))
        {
            byte[] content = volume.Page(volume.Layout.PageOf(bitmap, index)).ToArray();
            long first = index * Bitmap.BitsPerPage;
            for (int bit = 0; bit < Bitmap.BitsPerPage && first + bit < bits; bit++)
            {
                if ((content[bit / 8] & (1 << (bit % 8))) != 0)
                {
                    yield return first + bit;
                }
            }
        }
    }

    /// <summary>Those of a part's first pages that may not be blank.</summary>
    private IEnumerable<long> Of(Part part, long count)
    {
        VolumeLayout layout = volume.Layout;
        for (long index = 0; index < count && next(layout.PageOf(part, index)) is >= 0 and var page;)
        {
            if (page == layout.PageOf(part, index))
            {
                yield return index++;
                continue;
            }
            // Bisects for the part's first page from there on.
            for (long end = count; index < end;)
            {
                long middle = (index + end) / 2;
                (index, end) = layout.PageOf(part, middle) < page ? (middle + 1, end) : (index, middle);
            }
        }
    }
}

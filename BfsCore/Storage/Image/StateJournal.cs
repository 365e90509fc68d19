using System.Buffers;
using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.State;

namespace BfsCore.Storage.Image;

/// <summary>
/// The redo journal of a save. It holds the pages that overwrite used ones, and is durable before the first of them
/// reaches the image, so an interrupted save is either replayed or has not begun. Layout: header (one page), table
/// (page index u64 and 32-byte digest for each page, padded to whole pages), then the non-zero pages. Digests cover
/// everything, so an incomplete journal is rejected. The header is the commit record. A page that has reached the image
/// may be a hole in the journal, so that a full disk need not hold both copies.
/// </summary>
internal sealed class StateJournal
{
    private const ulong Magic = 0x004C_4E52_4A53_4642; // "BFSJRNL"
    private const uint Format = 2;
    private const int PageBytes = PagedState.PageBytes;
    private const int EntryBytes = 8 + Digest.SizeBytes;
    private const int UsedOffset = 104;
    private const int ChecksumOffset = 112;
    private const int HeaderBytes = ChecksumOffset + Digest.SizeBytes;

    /// <summary>The earlier format. It has no used range, and has the checksum at <see cref="UsedOffset"/>.</summary>
    private const uint OldFormat = 1;

    /// <summary>As <see cref="Format"/>, for a partial target. Earlier releases must not replay it.</summary>
    private const uint PartialFormat = 3;
    private const int ChunkPages = 256;
    private const int MaxHolePages = 2048;

    /// <summary>
    /// Never written, only read: release 1.1.0 set this bit in the index of a page that the image held already.
    /// </summary>
    private const long PlacedBit = long.MinValue;

    private static readonly byte[] NoHeader = new byte[HeaderBytes];

    private readonly byte[] _table;

    /// <summary>The entries whose content has left the journal, and is in the image.</summary>
    private readonly HashSet<int> _moved;

    /// <summary>How many entries the last <see cref="Apply"/> has written; 0 if a sync has failed since.</summary>
    private int _applied;

    private StateJournal(StateMeta target, byte[] table, HashSet<int> moved) =>
        (Target, _table, _moved) = (target, table, moved);

    /// <summary>What the image will be once the journal is applied.</summary>
    public StateMeta Target { get; }

    public int Count => _table.Length / EntryBytes;

    /// <summary>The file lacks blocks, so it cannot serve as a reserve.</summary>
    public bool HasHoles => _moved.Count > 0;

    /// <summary>Its size in the file.</summary>
    public long CountBytes() =>
        ContentStart + (Enumerable.Range(0, Count).LongCount(HasContent) * PageBytes);

    public long PageAt(int entry) => IndexOf(entry) & ~PlacedBit;

    /// <summary>The pages, ascending, each with the offset of its content unless it is zero or in the image.</summary>
    public IEnumerable<(long Page, Digest Digest, long? Offset)> Entries()
    {
        long offset = ContentStart;
        for (int entry = 0; entry < Count; entry++)
        {
            yield return (PageAt(entry), DigestOf(entry), HasContent(entry) && !_moved.Contains(entry) ? offset : null);
            if (HasContent(entry))
            {
                offset += PageBytes;
            }
        }
    }

    private long IndexOf(int entry) => BinaryPrimitives.ReadInt64LittleEndian(_table.AsSpan(entry * EntryBytes));

    private bool HasContent(int entry) => (IndexOf(entry) & PlacedBit) == 0 && !DigestOf(entry).IsZero;

    private Digest DigestOf(int entry) => Digest.Read(_table.AsSpan((entry * EntryBytes) + 8));

    private long ContentStart => PageBytes + ((_table.Length + PageBytes - 1L) / PageBytes * PageBytes);

    /// <summary>
    /// The journal of the pages being saved that lie below <paramref name="end"/>. Together with those written in place
    /// it takes the image to <paramref name="target"/>. It is valid after <see cref="Write"/> and
    /// <see cref="Complete"/>.
    /// </summary>
    public static StateJournal Of(PagedState state, StateMeta target, long end) =>
        new(target, TableOf(state, target.Checkpoint, end), moved: []);

    /// <summary>This journal, if it applies to an image; the image may have grown since it was written.</summary>
    public StateJournal? For(StateMeta image) =>
        Target.Pages >= image.FoundingPages && Target.Pages <= image.Pages && Target.Checkpoint >= image.Checkpoint
            ? new StateJournal(Target.In(image.Layout), _table, _moved) : null;

    /// <summary>Commits the save: from here on, the next start replays the journal.</summary>
    public void Complete(IStateDisk disk)
    {
        disk.Write(StatePart.Journal, 0, Header());
        disk.Sync(StatePart.Journal);
    }

    /// <summary>
    /// Invalidates the journal on disk. Its blocks are retained unless they are many, because overwriting is cheaper
    /// than allocating.
    /// </summary>
    public static void Invalidate(IStateDisk disk, long maxRetainedBytes)
    {
        long length = disk.Length(StatePart.Journal);
        if (length > maxRetainedBytes)
        {
            disk.Resize(StatePart.Journal, 0);
        }
        else if (length > 0)
        {
            disk.Write(StatePart.Journal, 0, NoHeader);
        }
    }

    /// <summary>The journal on disk, if it is complete; otherwise null.</summary>
    public static StateJournal? Read(IStateDisk disk) => Read(disk.Length(StatePart.Journal),
        (offset, bytes) => disk.Read(StatePart.Journal, offset, bytes),
        (offset, bytes) => disk.Read(StatePart.Image, offset, bytes));

    /// <param name="read">Fills a span from an offset of the file.</param>
    /// <param name="readImage">The same for the image.</param>
    public static StateJournal? Read(long length, Action<long, Span<byte>> read, Action<long, Span<byte>> readImage)
    {
        if (length < HeaderBytes)
        {
            return null;
        }
        var header = new byte[HeaderBytes];
        read(0, header);
        long count = BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(64));
        if (!HeaderIsValid(header) || count < 0 || count > (length - PageBytes) / EntryBytes
            || count > int.MaxValue / EntryBytes)
        {
            return null;
        }
        var table = new byte[count * EntryBytes];
        read(PageBytes, table);
        long pages = BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(16));
        long used = FormatOf(header) == OldFormat
            ? pages : BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(UsedOffset));
        var target = new StateMeta(
            pages, new SeqNum(BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(24))),
                Digest.Read(header.AsSpan(32)), false, used)
        {
            IsPartial = FormatOf(header) == PartialFormat,
        };
        var journal = new StateJournal(target, table, moved: []);
        bool complete = SHA256.HashData(table).AsSpan().SequenceEqual(header.AsSpan(72, 32))
            && journal.TryFindContent(read, readImage, length);
        return complete ? journal : null;
    }

    /// <summary>
    /// Brings the image and its digests to the target. Idempotent; must be retried until it succeeds.
    /// </summary>
    /// <param name="usedBefore">
    /// The image's previous used range. Pages beyond it are in place already, with their digests.
    /// </param>
    /// <param name="skipsDigests">Leaves the digests alone, because they will be rebuilt.</param>
    public void Apply(IStateDisk disk, long usedBefore, bool skipsDigests = false)
    {
        var digests = new DigestFile(disk, Target.Layout);
        bool hasDigests = digests.Exists && !skipsDigests;
        using PageSet? families = hasDigests ? digests.FamiliesIn(usedBefore, Target.Used) : null;
        using IMemoryOwner<byte> chunk = RentChunk();
        long content = ContentStart;
        _applied = 0;
        for (int first = 0; first < Count; _applied = first)
        {
            bool zero = DigestOf(first).IsZero;
            int run = RunLength(first, zero);
            long offset = PageAt(first) * PageBytes;
            if (zero)
            {
                disk.Punch(StatePart.Image, offset, (long)run * PageBytes);
            }
            else if (_moved.Contains(first))
            {
                content += run * PageBytes;
            }
            else if (HasContent(first))
            {
                Span<byte> bytes = chunk.Memory.Span[..(run * PageBytes)];
                disk.Read(StatePart.Journal, content, bytes);
                disk.Write(StatePart.Image, offset, bytes);
                content += bytes.Length;
            }
            if (hasDigests)
            {
                WriteDigests(digests, families!, first, run);
            }
            first += run;
        }
        SyncImage(disk);
        if (hasDigests)
        {
            digests.Update(families!);
            disk.Sync(StatePart.Digests);
        }
    }

    /// <summary>On a full disk: frees the content that <see cref="Apply"/> has written to the image.</summary>
    /// <returns>False if there is none.</returns>
    public bool TryFreeApplied(IStateDisk disk)
    {
        int[] applied = [.. Enumerable.Range(0, _applied).Where(HasContent)];
        if (_moved.IsSupersetOf(applied))
        {
            return false;
        }
        SyncImage(disk);
        _moved.UnionWith(applied);
        disk.Punch(StatePart.Journal, ContentStart, (long)applied.Length * PageBytes);
        // Freed blocks may be available only after a sync.
        disk.Sync(StatePart.Journal);
        return true;
    }

    /// <summary>
    /// If the sync fails, the pages must be written again: the kernel marks them clean, and the next sync would succeed
    /// without them.
    /// </summary>
    private void SyncImage(IStateDisk disk)
    {
        int applied = _applied;
        _applied = 0;
        disk.Sync(StatePart.Image);
        _applied = applied;
    }

    /// <param name="run">The number of adjacent entries, which are all zero or all non-zero.</param>
    private void WriteDigests(DigestFile file, PageSet families, int first, int run)
    {
        if (DigestOf(first).IsZero)
        {
            file.Clear(PageAt(first), run);
        }
        else
        {
            file.Write(PageAt(first), [.. Enumerable.Range(first, run).Select(DigestOf)]);
        }
        for (long page = PageAt(first); page < PageAt(first) + run; page = (page | (TreeLayout.Fanout - 1)) + 1)
        {
            families.Add(TreeLayout.ParentOf(page));
        }
    }

    private IMemoryOwner<byte> RentChunk() => MemoryPool<byte>.Shared.Rent(Math.Min(Count, ChunkPages) * PageBytes);

    private static byte[] TableOf(PagedState state, SeqNum n, long end)
    {
        using IMemoryOwner<byte> room = MemoryPool<byte>.Shared.Rent(checked((int)(state.Saving.Count * EntryBytes)));
        Span<byte> table = room.Memory.Span;
        int used = 0;
        for (long page = state.Saving.Next(0); page >= 0 && page < end; page = state.Saving.Next(page + 1))
        {
            Digest digest = state.IsCleared(page) ? default : state.NodeDigestAt(n, state.Levels - 1, page);
            BinaryPrimitives.WriteInt64LittleEndian(table[used..], page);
            digest.Write(table[(used + 8)..]);
            used += EntryBytes;
        }
        return table[..used].ToArray();
    }

    /// <returns>The number of pages written in each step.</returns>
    public IEnumerable<int> Write(IStateDisk disk, PagedState state)
    {
        disk.Write(StatePart.Journal, PageBytes, _table);
        using IMemoryOwner<byte> chunk = RentChunk();
        long offset = ContentStart;
        int used = 0;
        for (int entry = 0; entry < Count; entry++)
        {
            if (HasContent(entry))
            {
                state.PageAt(Target.Checkpoint, PageAt(entry)).CopyTo(chunk.Memory.Span[used..]);
                used += PageBytes;
            }
            if (used > 0 && (used == ChunkPages * PageBytes || entry == Count - 1))
            {
                disk.Write(StatePart.Journal, offset, chunk.Memory.Span[..used]);
                yield return used / PageBytes;
                offset += used;
                used = 0;
            }
        }
    }

    private byte[] Header()
    {
        var header = new byte[HeaderBytes];
        BinaryPrimitives.WriteUInt64LittleEndian(header, Magic);
        BinaryPrimitives.WriteUInt32LittleEndian(header.AsSpan(8), Target.IsPartial ? PartialFormat : Format);
        BinaryPrimitives.WriteInt64LittleEndian(header.AsSpan(16), Target.Pages);
        BinaryPrimitives.WriteInt64LittleEndian(header.AsSpan(24), Target.Checkpoint.Value);
        Target.Root.Write(header.AsSpan(32));
        BinaryPrimitives.WriteInt64LittleEndian(header.AsSpan(64), Count);
        BinaryPrimitives.WriteInt64LittleEndian(header.AsSpan(UsedOffset), Target.Used);
        SHA256.HashData(_table, header.AsSpan(72));
        SHA256.HashData(header.AsSpan(0, ChecksumOffset), header.AsSpan(ChecksumOffset));
        return header;
    }

    private static uint FormatOf(ReadOnlySpan<byte> header) => BinaryPrimitives.ReadUInt32LittleEndian(header[8..]);

    private static bool HeaderIsValid(ReadOnlySpan<byte> header)
    {
        int digested = FormatOf(header) == OldFormat ? UsedOffset : ChecksumOffset;
        return SHA256.HashData(header[..digested]).AsSpan().SequenceEqual(header.Slice(digested, Digest.SizeBytes))
            && BinaryPrimitives.ReadUInt64LittleEndian(header) == Magic
            && FormatOf(header) is OldFormat or Format or PartialFormat;
    }

    /// <summary>Whether each page is intact in the journal, or else in the image.</summary>
    private bool TryFindContent(Action<long, Span<byte>> read, Action<long, Span<byte>> readImage, long length)
    {
        var page = new byte[PageBytes];
        long offset = ContentStart;
        for (int entry = 0; entry < Count; entry++)
        {
            bool inside = PageAt(entry) >= 0 && PageAt(entry) < Target.Pages;
            if (!inside || (entry > 0 && PageAt(entry) <= PageAt(entry - 1)))
            {
                return false;
            }
            if (!HasContent(entry))
            {
                continue;
            }
            if (offset > length - PageBytes)
            {
                return false;
            }
            if (!Holds(read, offset, DigestOf(entry)))
            {
                if (!Holds(readImage, PageAt(entry) * PageBytes, DigestOf(entry)))
                {
                    return false;
                }
                _moved.Add(entry);
            }
            offset += PageBytes;
        }
        return true;

        bool Holds(Action<long, Span<byte>> file, long at, Digest digest)
        {
            try
            {
                file(at, page);
                return PartitionTree.PageDigest(page) == digest;
            }
            catch (IOException)
            {
                return false;
            }
        }
    }

    /// <summary>
    /// The length of a run of adjacent pages of one kind (zero, moved or ordinary) that one write or punch can handle.
    /// Runs of zero pages are bounded too: punching a hole may issue a discard, which stalls the log's syncs.
    /// </summary>
    private int RunLength(int first, bool zero)
    {
        int run = 1, alignment = zero ? MaxHolePages : ChunkPages;
        while (first + run < Count && (PageAt(first) + run) % alignment != 0
            && IndexOf(first + run) == IndexOf(first) + run && DigestOf(first + run).IsZero == zero
            && _moved.Contains(first + run) == _moved.Contains(first))
        {
            run++;
        }
        return run;
    }
}

using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// The pages of a save that were in use before, written one after the other and made durable before the first of them
/// changes the image: a save that was stopped is finished from here, or has not begun. Header (one page), table (page
/// index u64 and digest of 32 bytes each, padded to whole pages), then the pages that are not zero. Everything is
/// covered by digests, so that a journal is either complete or refused; without its header it is none.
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

    /// <summary>Did not say what is used, and has the checksum there.</summary>
    private const uint OldFormat = 1;
    private const int ChunkPages = 256;

    private static readonly byte[] NoHeader = new byte[HeaderBytes];

    private readonly byte[] _table;

    private StateJournal(StateMeta target, byte[] table)
    {
        Target = target;
        _table = table;
    }

    /// <summary>What the image will be once the journal is applied.</summary>
    public StateMeta Target { get; }

    /// <summary>How many pages it holds.</summary>
    public int Count => _table.Length / EntryBytes;

    /// <summary>How much of its file it takes.</summary>
    public long CountBytes() =>
        ContentStart + (Enumerable.Range(0, Count).LongCount(entry => !DigestOf(entry).IsZero) * PageBytes);

    public long PageAt(int entry) => BinaryPrimitives.ReadInt64LittleEndian(_table.AsSpan(entry * EntryBytes));

    private Digest DigestOf(int entry) => Digest.Read(_table.AsSpan((entry * EntryBytes) + 8));

    private long ContentStart => PageBytes + ((_table.Length + PageBytes - 1L) / PageBytes * PageBytes);

    /// <summary>
    /// The journal of those pages that are being saved and lie below <paramref name="end"/>, which takes the image to
    /// checkpoint <c>target.Checkpoint</c> once the others are there. It counts after <see cref="Write"/> and
    /// <see cref="Complete"/>.
    /// </summary>
    public static StateJournal Of(PagedState state, StateMeta target, long end) =>
        new(target, TableOf(state, target.Checkpoint, end));

    /// <summary>From here on the next start goes on to the target.</summary>
    public void Complete(IStateDisk disk)
    {
        disk.Write(StatePart.Journal, 0, Header());
        disk.Sync(StatePart.Journal);
    }

    /// <summary>
    /// The journal on disk counts no longer. Its blocks stay unless they are many: the next one is written over them,
    /// which costs less than to get others.
    /// </summary>
    public static void Void(IStateDisk disk, long mostKeptBytes)
    {
        long length = disk.Length(StatePart.Journal);
        if (length > mostKeptBytes)
        {
            disk.Resize(StatePart.Journal, 0);
        }
        else if (length > 0)
        {
            disk.Write(StatePart.Journal, 0, NoHeader);
        }
    }

    /// <summary>The journal on disk, if it is complete; otherwise null.</summary>
    public static StateJournal? Read(IStateDisk disk)
    {
        long length = disk.Length(StatePart.Journal);
        if (length < HeaderBytes)
        {
            return null;
        }
        var header = new byte[HeaderBytes];
        disk.Read(StatePart.Journal, 0, header);
        long count = BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(64));
        if (!HeaderIsValid(header) || count < 0 || count > (length - PageBytes) / EntryBytes
            || count > int.MaxValue / EntryBytes)
        {
            return null;
        }
        var table = new byte[count * EntryBytes];
        disk.Read(StatePart.Journal, PageBytes, table);
        long pages = BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(16));
        long used = FormatOf(header) == OldFormat
            ? pages : BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(UsedOffset));
        var target = new StateMeta(
            pages, new SeqNum(BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(24))),
                Digest.Read(header.AsSpan(32)), false, used);
        var journal = new StateJournal(target, table);
        bool complete = SHA256.HashData(table).AsSpan().SequenceEqual(header.AsSpan(72, 32))
            && journal.ContentIsValid(disk, length);
        return complete ? journal : null;
    }

    /// <summary>
    /// Brings the image and its digests to the target. May be repeated, and must be until it succeeds once.
    /// </summary>
    /// <param name="usedBefore">
    /// How many pages the image had in use before: those behind are there already, with their digests.
    /// </param>
    /// <param name="skipsDigests">The digests are left as they are, to be rebuilt.</param>
    public void Apply(IStateDisk disk, long usedBefore, bool skipsDigests = false)
    {
        var digests = new DigestFile(disk, Target.Pages);
        bool hasDigests = digests.Exists && !skipsDigests;
        using PageSet? families = hasDigests ? digests.FamiliesIn(usedBefore, Target.Used) : null;
        var chunk = NewChunk();
        long content = ContentStart;
        for (int first = 0; first < Count;)
        {
            bool zero = DigestOf(first).IsZero;
            int run = RunLength(first, zero);
            long offset = PageAt(first) * PageBytes;
            if (zero)
            {
                disk.Punch(StatePart.Image, offset, (long)run * PageBytes);
            }
            else
            {
                Span<byte> bytes = chunk.AsSpan(0, run * PageBytes);
                disk.Read(StatePart.Journal, content, bytes);
                disk.Write(StatePart.Image, offset, bytes);
                content += bytes.Length;
            }
            if (hasDigests)
            {
                NoteDigests(digests, families!, first, run);
            }
            first += run;
        }
        disk.Sync(StatePart.Image);
        if (hasDigests)
        {
            digests.Update(families!);
            disk.Sync(StatePart.Digests);
        }
    }

    /// <param name="run">So many entries are neighbours, and all of them zeros or none.</param>
    private void NoteDigests(DigestFile file, PageSet families, int first, int run)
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

    private byte[] NewChunk() => GC.AllocateUninitializedArray<byte>(Math.Min(Count, ChunkPages) * PageBytes);

    private static byte[] TableOf(PagedState state, SeqNum n, long end)
    {
        var table = new byte[checked((int)(state.Saving.Count * EntryBytes))];
        int used = 0;
        for (long page = state.Saving.Next(0); page >= 0 && page < end; page = state.Saving.Next(page + 1))
        {
            BinaryPrimitives.WriteInt64LittleEndian(table.AsSpan(used), page);
            if (!state.IsCleared(page))
            {
                state.NodeDigestAt(n, state.Levels - 1, page).Write(table.AsSpan(used + 8));
            }
            used += EntryBytes;
        }
        return table[..used];
    }

    /// <returns>How many pages were written, each time that some were.</returns>
    public IEnumerable<int> Write(IStateDisk disk, PagedState state)
    {
        disk.Write(StatePart.Journal, PageBytes, _table);
        var chunk = NewChunk();
        long offset = ContentStart;
        int used = 0;
        for (int entry = 0; entry < Count; entry++)
        {
            if (!DigestOf(entry).IsZero)
            {
                state.PageAt(Target.Checkpoint, PageAt(entry)).CopyTo(chunk.AsSpan(used));
                used += PageBytes;
            }
            if (used > 0 && (used == chunk.Length || entry == Count - 1))
            {
                disk.Write(StatePart.Journal, offset, chunk.AsSpan(0, used));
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
        BinaryPrimitives.WriteUInt32LittleEndian(header.AsSpan(8), Format);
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
        Span<byte> checksum = stackalloc byte[32];
        SHA256.HashData(header[..digested], checksum);
        return checksum.SequenceEqual(header.Slice(digested, checksum.Length))
            && BinaryPrimitives.ReadUInt64LittleEndian(header) == Magic
            && FormatOf(header) is OldFormat or Format;
    }

    private bool ContentIsValid(IStateDisk disk, long length)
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
            if (DigestOf(entry).IsZero)
            {
                continue;
            }
            if (offset > length - PageBytes)
            {
                return false;
            }
            disk.Read(StatePart.Journal, offset, page);
            if (PartitionTree.PageDigest(page) != DigestOf(entry))
            {
                return false;
            }
            offset += PageBytes;
        }
        return true;
    }

    /// <summary>
    /// How many entries from one on are neighbours of one kind, within a chunk of the image. Holes are no larger: while
    /// one is made the file system may tell the disk of it, and the vote log waits.
    /// </summary>
    private int RunLength(int first, bool zero)
    {
        int run = 1;
        while (first + run < Count && (PageAt(first) + run) % ChunkPages != 0
            && PageAt(first + run) == PageAt(first) + run && DigestOf(first + run).IsZero == zero)
        {
            run++;
        }
        return run;
    }
}

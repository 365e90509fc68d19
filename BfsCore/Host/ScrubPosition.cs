using System.Runtime.InteropServices;
using System.Security.Cryptography;
using BfsCore.State;
using BfsCore.Storage;

namespace BfsCore.Host;

/// <summary>
/// The content of scrub.position: six numbers i64 and their SHA-256, then the slot u32 and the SHA-256 of all before,
/// in one sector that is overwritten and never synced. An intruder may have written it. Passes are cyclic, so no
/// content keeps a page from the next one.
/// </summary>
/// <param name="Family">The family of pages at which the pass continues.</param>
/// <param name="Began">Null if this pass does not count, because its earlier part is in doubt.</param>
internal readonly record struct ScrubPosition(long Family, long PagesChecked, bool IsFullSpeed, DateTime? Began,
    DateTime? LastBegan, DateTime? LastCompleted)
{
    public const string Name = "scrub.position";

    private const int NumberBytes = 6 * sizeof(long);
    private const int SlotAt = NumberBytes + SHA256.HashSizeInBytes;
    private const int SlotEnd = SlotAt + sizeof(uint);
    private const int SizeBytes = SlotEnd + SHA256.HashSizeInBytes;

    /// <summary>The slot of the chunk store at which the pass continues after the last family.</summary>
    public uint Slot { get; init; }

    /// <summary>It claims nothing. It keeps the place, or repeated doubts would starve the last pages.</summary>
    public ScrubPosition Doubted() => this with { Began = null, LastBegan = null, LastCompleted = null };

    /// <summary>The same last pass, and a new one from the first page.</summary>
    public ScrubPosition Restarted(DateTime now) =>
        this with { Family = 0, Slot = 0, PagesChecked = 0, IsFullSpeed = false, Began = now };

    public ScrubPosition Completed(DateTime now) =>
        Began is null ? Restarted(now) : Restarted(now) with { LastBegan = Began, LastCompleted = now };

    /// <returns>The start of a first pass if the file is missing or damaged.</returns>
    public static ScrubPosition Read(IStorageSystem system, string directory, DateTime now)
    {
        string path = Path.Combine(directory, Name);
        var bytes = new byte[SizeBytes];
        try
        {
            using IStorageFile? file = system.Exists(path) ? system.Open(path, OpenMode.Read) : null;
            file?.ReadExactly(0, bytes);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Array.Clear(bytes);
        }
        return Decode(bytes, now) ?? default(ScrubPosition).Restarted(now);
    }

    /// <returns>Whether it was written.</returns>
    public bool TryWrite(IStorageSystem system, string directory)
    {
        ReadOnlySpan<long> numbers =
        [
            Family, PagesChecked, IsFullSpeed ? 1 : 0, Began?.Ticks ?? 0, LastBegan?.Ticks ?? 0,
            LastCompleted?.Ticks ?? 0,
        ];
        ReadOnlySpan<byte> bytes = MemoryMarshal.AsBytes(numbers);
        // Writing a whole page does not have to read it, and so replaces a bad sector.
        var page = new byte[PagedState.PageBytes];
        bytes.CopyTo(page);
        SHA256.HashData(bytes, page.AsSpan(NumberBytes));
        MemoryMarshal.Write(page.AsSpan(SlotAt), Slot);
        SHA256.HashData(page.AsSpan(0, SlotEnd), page.AsSpan(SlotEnd));
        try
        {
            using IStorageFile file = system.Open(Path.Combine(directory, Name), OpenMode.UpdatePrivate);
            file.Write(0, page);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    private static ScrubPosition? Decode(ReadOnlySpan<byte> bytes, DateTime now)
    {
        ReadOnlySpan<long> numbers = MemoryMarshal.Cast<byte, long>(bytes[..NumberBytes]);
        if (!SHA256.HashData(bytes[..NumberBytes]).AsSpan().SequenceEqual(bytes[NumberBytes..SlotAt])
            || numbers[..2].ContainsAnyExceptInRange(0, TreeLayout.MaxPages))
        {
            return null;
        }
        // Earlier releases write no slot.
        bool hasSlot = SHA256.HashData(bytes[..SlotEnd]).AsSpan().SequenceEqual(bytes[SlotEnd..]);
        var position = new ScrubPosition(numbers[0], numbers[1], numbers[2] != 0, null, null, null)
        {
            Slot = hasSlot ? MemoryMarshal.Read<uint>(bytes[SlotAt..]) : 0,
        };
        if (numbers[3..].ContainsAnyExceptInRange(0, now.Ticks))
        {
            return position;
        }
        return position with
        {
            Began = TimeOf(numbers[3]),
            LastBegan = TimeOf(numbers[4]),
            LastCompleted = TimeOf(numbers[5]),
        };
    }

    private static DateTime? TimeOf(long ticks) => ticks == 0 ? null : new DateTime(ticks, DateTimeKind.Utc);
}

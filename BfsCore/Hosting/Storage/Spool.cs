using System.Numerics;
using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// votes.spool, which holds payloads from their vote until they are placed. It is never synced: like the log's tail it
/// survives a process crash, but not a power failure. The lowest free slot is used first, so few pages are ever dirty.
/// </summary>
internal sealed class Spool(IStorageSystem system, string directory) : IDisposable
{
    public const string Name = "votes.spool";
    public const int NoSlot = -1;

    /// <summary>The offsets of the slots are on disk: never change it.</summary>
    public const int SlotBlocks = 320;

    /// <summary>What they hold must fit into the log's reserve.</summary>
    private const int Slots = 16;

    private IStorageFile? _file;
    private uint _used;

    private string FilePath => Path.Combine(directory, Name);

    public static long OffsetOf(int slot) => (long)slot * SlotBlocks * PagedState.PageBytes;

    /// <returns>False if no slot is free, or the write fails.</returns>
    public bool TryWrite(ReadOnlySpan<byte> blocks, out int slot)
    {
        slot = BitOperations.TrailingZeroCount(~_used);
        if (slot >= Slots || blocks.Length > OffsetOf(1))
        {
            return false;
        }
        try
        {
            (_file ??= system.Open(FilePath, OpenMode.UpdatePrivate)).Write(OffsetOf(slot), blocks);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return false;
        }
        _used |= 1u << slot;
        return true;
    }

    /// <summary>Any thread may read a slot that is in use.</summary>
    public void Read(long offset, Span<byte> bytes) =>
        (_file ??= system.Open(FilePath, OpenMode.UpdatePrivate)).ReadExactly(offset, bytes);

    public void Free(int slot) => _used &= ~(1u << slot);

    /// <summary>Removes the file if no slot is in use, so that its pages are not written back.</summary>
    public void Trim()
    {
        if (_used == 0)
        {
            Dispose();
            system.Delete(FilePath);
        }
    }

    public void Dispose()
    {
        _file?.Dispose();
        _file = null;
    }
}

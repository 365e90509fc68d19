using System.Runtime.InteropServices;
using BfsReplica.FileService.Access;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Files;

/// <summary>
/// Lets a mount that keeps losing races for an encrypted file's blocks win the next one. Otherwise a mount with a
/// shorter round trip could starve it. The turns are on a page of the <see cref="Annex"/>.
/// </summary>
internal sealed class BlockTurns(Volume volume, SpaceCheck space)
{
    private const long TurnNanos = 2 * Timestamps.NanosPerSecond;
    private const int Places = Volume.BlockBytes / ((2 * sizeof(int)) + sizeof(long));

    /// <summary>A client's right to the next WriteBlocks of a file.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private record struct Turn(uint Inode, int Client, long UntilNanos);

    private ReadOnlySpan<Turn> All => MemoryMarshal.Cast<byte, Turn>(Annex.Read(volume, AnnexPage.BlockTurns));

    public bool IsAnothers(uint number, scoped in Caller caller) => TurnFor(number) is var turn
        && turn.Inode == number && turn.Client != caller.Client && caller.ElapsedNanos < turn.UntilNanos;

    /// <summary>Files share places, so the caller may have to ask again.</summary>
    public void Ask(uint number, scoped in Caller caller)
    {
        if (TurnFor(number).UntilNanos <= caller.ElapsedNanos
            && space.HasBlocks(1, caller, forName: true, Reach.Wide))
        {
            Set(number, new Turn(number, caller.Client, caller.ElapsedNanos + TurnNanos));
        }
    }

    /// <summary>The file has been written, which ends its turn.</summary>
    public void End(uint number, scoped in Caller caller)
    {
        if (TurnFor(number).Inode == number)
        {
            Set(number, default);
        }
        foreach (Turn turn in All)
        {
            if (caller.ElapsedNanos < turn.UntilNanos)
            {
                return;
            }
        }
        Annex.Free(volume, AnnexPage.BlockTurns);
    }

    private Turn TurnFor(uint number) => All.IsEmpty ? default : All[(int)(number % Places)];

    private void Set(uint number, Turn turn) =>
        MemoryMarshal.Cast<byte, Turn>(Annex.Change(volume, AnnexPage.BlockTurns))[(int)(number % Places)] = turn;
}

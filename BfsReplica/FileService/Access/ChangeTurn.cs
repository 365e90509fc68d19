using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.FileService.Access;

/// <summary>What follows the header of an operation that has the flag <see cref="DelegationWire.Counted"/>.</summary>
/// <param name="Count">So many of the client's changes must have executed; before a Changes, exactly so many.</param>
/// <param name="MayFail">Of a Changes: one bit for each change whose failure does not stop the later ones.</param>
internal readonly record struct ChangeTurn(uint Count, ulong MayFail)
{
    /// <param name="op">Loses the flag.</param>
    /// <returns>Null for an operation without the flag.</returns>
    public static ChangeTurn? Read(Volume volume, ref FileOp op, ref WireReader reader)
    {
        if ((op & DelegationWire.Counted) == 0 || !volume.Has(Feature.CountedChanges))
        {
            return null;
        }
        op &= ~DelegationWire.Counted;
        return new ChangeTurn(reader.U32(), op == FileOp.Changes ? reader.U64() : 0);
    }

    public bool HasCome(Volume volume, FileOp op, int client)
    {
        int ahead = (int)(ChangeCounts.Of(volume, client) - Count);
        return op == FileOp.Changes ? ahead == 0 && ChangeCounts.Exist(volume) : ahead >= 0;
    }
}

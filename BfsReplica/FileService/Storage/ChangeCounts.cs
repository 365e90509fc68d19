using System.Runtime.InteropServices;

namespace BfsReplica.FileService.Storage;

/// <summary>
/// How many counted changes of each client have executed, on a page of the <see cref="Annex"/>. A count outlives
/// delegations and sessions, so it tells a mount exactly which of its changes a power failure has undone, and which an
/// unmount had not delivered. Counts wrap at 2^32.
/// </summary>
internal static class ChangeCounts
{
    public static bool Exist(Volume volume) => !Annex.Read(volume, AnnexPage.ChangeCounts).IsEmpty;

    public static uint Of(Volume volume, int client) =>
        Exist(volume) ? MemoryMarshal.Cast<byte, uint>(Annex.Read(volume, AnnexPage.ChangeCounts))[client] : 0;

    /// <summary>Takes a block unless the counts <see cref="Exist"/>; the caller has checked the space.</summary>
    public static void Add(Volume volume, int client, uint changes) =>
        MemoryMarshal.Cast<byte, uint>(Annex.Change(volume, AnnexPage.ChangeCounts))[client] += changes;

    /// <summary>
    /// Skips more changes than a mount can save, so that no earlier mount takes later changes for its own.
    /// </summary>
    public static void SkipToNewNumbers(Volume volume, int client)
    {
        if (Exist(volume))
        {
            Add(volume, client, 1 << 22);
        }
    }
}

namespace BfsCore.Model;

/// <summary>
/// Bounds of bulk requests: ordered requests above <see cref="Limits.MaxOperationBytes"/>
/// (docs/internals/transport.md).
/// </summary>
internal static class BulkLimits
{
    /// <summary>Largest operation, bytes: 1 MiB of file data and its arguments.</summary>
    public const int MaxOperationBytes = (1 << 20) + 4096;

    /// <summary>Largest message the transport carries, bytes: a BATCH with a request of 1 MiB of file data.</summary>
    public const int MaxMessageBytes = (1 << 20) + (256 << 10);

    /// <summary>Bulk requests that a mount has in flight.</summary>
    public const int MaxInFlight = 4;

    /// <summary>
    /// Only a client's last slots carry bulk requests. Unlike a quota, this bound is the same at every replica, so no
    /// backup blames the primary for a request that it had no room for.
    /// </summary>
    public const int Slots = 8;

    public static bool IsBulk(int operationBytes) => operationBytes > Limits.MaxOperationBytes;

    public static bool IsBulkSlot(int slot, int slotsPerClient) => slot >= slotsPerClient - Slots;
}

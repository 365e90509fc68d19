namespace BfsCore;

/// <summary>Bounds of the messages that carry file data in bulk.</summary>
internal static class BulkLimits
{
    /// <summary>Largest message the transport carries, bytes: a BATCH with a request of 1 MiB of file data.</summary>
    public const int MaxMessageBytes = (1 << 20) + (256 << 10);

    /// <summary>Bulk requests that a client may have in flight.</summary>
    public const int MaxInFlight = 4;
}

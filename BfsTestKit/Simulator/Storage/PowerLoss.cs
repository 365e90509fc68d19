namespace BfsSim.Storage;

/// <summary>What a disk loses when the power fails.</summary>
internal enum PowerLoss
{
    /// <summary>By luck, everything that was written is there.</summary>
    None,

    /// <summary>Any subset of the unsynced changes.</summary>
    Some,

    /// <summary>Everything that was not synced.</summary>
    All,
}

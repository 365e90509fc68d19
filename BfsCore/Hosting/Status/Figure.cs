namespace BfsCore.Hosting;

/// <summary>
/// A number that a replica reports in <see cref="FiguresProtocol"/>. The values are tags on the wire: never change or
/// reuse one. Times are ages by the replica's clock, so that they do not depend on the asker's.
/// </summary>
internal enum Figure : ushort
{
    /// <summary>Ends the list.</summary>
    None = 0,

    /// <summary>An estimate; zero while unknown. This and the next two are absent without a state transfer.</summary>
    TransferPagesLeft = 1,

    /// <summary>Absent until it has been measured.</summary>
    TransferBytesPerSecond = 2,

    /// <summary>Since the transfer last advanced; zero if it did in the last second.</summary>
    TransferStalledMicros = 3,

    /// <summary>For how long a fetched state has waited to be saved; absent if none does.</summary>
    FetchedUnsavedMicros = 4,

    /// <summary>Since the first of the failed saves; absent unless the last save failed.</summary>
    SavesFailingMicros = 5,

    /// <summary>The period in which a pass should end; absent if the replica does not scrub.</summary>
    ScrubPeriodMicros = 6,

    /// <summary>Of the current pass.</summary>
    ScrubPagesChecked = 7,
    ScrubPagesInPass = 8,

    /// <summary>Since the current pass began; absent if unknown.</summary>
    ScrubBeganAgoMicros = 9,

    /// <summary>Since the last complete pass began and ended; absent if there was none.</summary>
    LastScrubBeganAgoMicros = 10,
    LastScrubEndedAgoMicros = 11,
}

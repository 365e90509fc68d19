namespace BfsCore.Hosting.Recovery;

/// <summary>
/// What a recovery monitor and its replica tell each other, one line of JSON each, over the replica's standard input
/// and output.
/// </summary>
public sealed record ControlLine
{
    /// <summary>To the replica: give way if primary, check the memory, save, and end.</summary>
    public const string Save = "save";

    /// <summary>To the replica: what do these pages belong to?</summary>
    public const string Describe = "describe";

    /// <summary>From the replica: the process is there.</summary>
    public const string Booted = "booted";

    /// <summary>From the replica: its state is restored, and it takes part.</summary>
    public const string Running = "running";

    /// <summary>From the replica: it has given way to another primary.</summary>
    public const string HandedOver = "handedOver";

    /// <summary>From the replica: its state is saved; it ends.</summary>
    public const string Saved = "saved";

    /// <summary>From the replica: pages were damaged, and are replaced.</summary>
    public const string Damaged = "damaged";

    /// <summary>From the replica: the answer to <see cref="Describe"/>.</summary>
    public const string Described = "described";

    /// <summary>From the replica: it cannot start, or has to end.</summary>
    public const string Failed = "failed";

    /// <summary>The <see cref="Cause"/> of a start that failed on the content of the state's files.</summary>
    internal const string DamagedState = "state";

    public string Kind { get; init; } = "";

    /// <summary>Of <see cref="Failed"/>: why, and what to do.</summary>
    public string? Problem { get; init; }

    /// <summary>Of <see cref="Damaged"/>: how it was found. Of <see cref="Failed"/>: "state", or null.</summary>
    public string? Cause { get; init; }
    public IReadOnlyList<long>? Pages { get; init; }

    /// <summary>For each page in turn.</summary>
    public IReadOnlyList<string?>? Texts { get; init; }
    public long PagesChecked { get; init; }
    public long PagesCorrupt { get; init; }

    /// <summary>The file with the pages as they were.</summary>
    public string? SavedPages { get; init; }
    public long View { get; init; }
}

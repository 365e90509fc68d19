using System.Text.Json.Serialization;

namespace BfsCore.Host;

/// <summary>
/// A message between a recovery monitor and its replica: one line of JSON on the replica's standard input or output.
/// </summary>
internal sealed record ControlLine
{
    /// <summary>To the replica: hand over if primary, check the memory, save, and exit.</summary>
    public const string Save = "save";

    /// <summary>To the replica: what do these pages belong to?</summary>
    public const string Describe = "describe";

    /// <summary>From the replica: the process has started.</summary>
    public const string Booted = "booted";

    /// <summary>From the replica: it has restored its state and participates.</summary>
    public const string Running = "running";

    /// <summary>From the replica: it has handed over to another primary.</summary>
    public const string HandedOver = "handedOver";

    /// <summary>From the replica: it has saved its state and exits.</summary>
    public const string Saved = "saved";

    /// <summary>From the replica: damaged pages were replaced, or damaged fragments found.</summary>
    public const string Damaged = "damaged";

    /// <summary>From the replica: the answer to <see cref="Describe"/>.</summary>
    public const string Described = "described";

    /// <summary>From the replica: it cannot start, or must exit.</summary>
    public const string Failed = "failed";

    /// <summary>To the replica: show as recovering, because the monitor is about to decide on that.</summary>
    internal const string Announce = "announce";

    /// <summary>From the replica: the answer to <see cref="Announce"/>.</summary>
    internal const string Announced = "announced";

    /// <summary>To the replica: the announced recovery has to wait.</summary>
    internal const string Withdraw = "withdraw";

    /// <summary>To the replica: scrub the whole state at full speed.</summary>
    internal const string Check = "check";

    /// <summary>From the replica, every second: how far that check has come.</summary>
    internal const string Checking = "checking";

    /// <summary>From the replica: the check is complete, and all damage is reported.</summary>
    internal const string Checked = "checked";

    /// <summary>From the replica: a long start or save advances. <see cref="Texts"/> may say how.</summary>
    internal const string Progress = "progress";

    /// <summary>The <see cref="Cause"/> of a start that failed on the content of the state's files.</summary>
    internal const string DamagedState = "state";

    public string Kind { get; init; } = "";

    /// <summary>For <see cref="Failed"/>: why, and what to do.</summary>
    public string? Problem { get; init; }

    /// <summary>
    /// For <see cref="Damaged"/>: how the damage was found. For <see cref="Failed"/>: "state", or null.
    /// </summary>
    public string? Cause { get; init; }
    public IReadOnlyList<long>? Pages { get; init; }

    /// <summary>A description of each page.</summary>
    public IReadOnlyList<string?>? Texts { get; init; }
    public long PagesChecked { get; init; }
    public long PagesCorrupt { get; init; }

    /// <summary>The file that holds the damaged pages.</summary>
    public string? SavedPages { get; init; }
    public long View { get; init; }

    /// <summary>For <see cref="Damaged"/>.</summary>
    [JsonInclude]
    internal DamagedFragments? Fragments { get; init; }

    /// <summary>For <see cref="Checking"/>: an estimate.</summary>
    [JsonInclude]
    internal long PagesInPass { get; init; }

    /// <summary>For <see cref="Checking"/> and <see cref="Checked"/>: since the replica's start.</summary>
    [JsonInclude]
    internal long PagesFetched { get; init; }

    /// <summary>For <see cref="Checking"/>: fetched, compared or cleared by a repair in progress.</summary>
    [JsonInclude]
    internal long PagesInTransfer { get; init; }
}

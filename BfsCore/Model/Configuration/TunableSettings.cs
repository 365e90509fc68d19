using System.Globalization;

namespace BfsCore.Model.Configuration;

/// <summary>A field of the cluster file that an agreed change may set while the cluster runs.</summary>
/// <param name="Min">The lowest value of a change, apart from zero if that turns the feature off.</param>
/// <param name="Version">The first protocol version in which a change may set it.</param>
internal sealed record TunableSetting(string Name, int Min, int Max, bool ZeroIsOff, Func<ClusterConfig, int> Get,
    Func<ClusterConfig, int, ClusterConfig> With, int Version = ProtocolFeatures.ExtendedChanges)
{
    /// <summary>What people call the values from 0 on; empty for a number. A change always has the number.</summary>
    public IReadOnlyList<string> Words { get; init; } = [];

    public string Range => Words.Count > 0 ? $"{string.Join(", ", Words.SkipLast(1))} or {Words[^1]}"
        : $"{(ZeroIsOff ? "0, or " : "")}{Min} to {Max}";

    public bool Allows(int value) => (ZeroIsOff && value == 0) || (value >= Min && value <= Max);

    /// <summary>A value as people read it.</summary>
    public string Text(int value) =>
        value >= 0 && value < Words.Count ? Words[value] : value.ToString(CultureInfo.InvariantCulture);

    /// <summary>The value of a configuration, as people read it.</summary>
    public string TextIn(ClusterConfig config) => Text(Get(config));
}

/// <summary>
/// The settings that change online. Their ranges are narrower than the cluster file's: a value with which nothing
/// commits could never be changed back. Execution refuses a change that has a <see cref="Problem"/>, so other names or
/// ranges need a new protocol version.
/// </summary>
internal static class TunableSettings
{
    private const int DaySeconds = 86_400;
    private const int HourMillis = 3_600_000;

    public static IReadOnlyList<TunableSetting> All { get; } =
    [
        new("watchdogSeconds", 10, 366 * DaySeconds, ZeroIsOff: true,
            c => c.WatchdogSeconds, (c, value) => c with { WatchdogSeconds = value }),
        new("recoveryAlarmSeconds", 1, 7 * DaySeconds, ZeroIsOff: false,
            c => c.RecoveryAlarmSeconds, (c, value) => c with { RecoveryAlarmSeconds = value }),
        new("keyRefreshMillis", 1_000, 24 * HourMillis, ZeroIsOff: true,
            c => c.KeyRefreshMillis, (c, value) => c with { KeyRefreshMillis = value }),
        new("viewChangeTimeoutMillis", 200, 60_000, ZeroIsOff: false,
            c => c.ViewChangeTimeoutMillis, (c, value) => c with { ViewChangeTimeoutMillis = value }),
        new("viewRotationCheckpoints", 1, 1_000_000_000, ZeroIsOff: true,
            c => c.ViewRotationCheckpoints, (c, value) => c with { ViewRotationCheckpoints = value }),
        new("maxClockSkewMillis", 1_000, HourMillis, ZeroIsOff: false,
            c => c.MaxClockSkewMillis, (c, value) => c with { MaxClockSkewMillis = value }),
        new("scrubPagesPerSecond", 1, 100_000, ZeroIsOff: true,
            c => c.ScrubPagesPerSecond, (c, value) => c with { ScrubPagesPerSecond = value }),
        new("scrubHours", 1, 366 * 24, ZeroIsOff: false,
            c => c.ScrubHours, (c, value) => c with { ScrubHours = value }, ProtocolFeatures.BackgroundSettings),
        new("transferMegabytesPerSecond", 1, 100_000, ZeroIsOff: true,
            c => c.TransferMegabytesPerSecond, (c, value) => c with { TransferMegabytesPerSecond = value },
            ProtocolFeatures.BackgroundSettings),
        new("data", 0, (int)DataLayout.Coded, ZeroIsOff: false,
            c => (int)c.Data, (c, value) => c with { Data = (DataLayout)value }, ProtocolFeatures.Chunks)
        {
            Words = DataLayouts.Names,
        },
        new("windowSize", 1, 1_024, ZeroIsOff: false,
            c => c.WindowSize, (c, value) => c with { WindowSize = value }),
        new("digestReplyThresholdBytes", 0, 65_536, ZeroIsOff: false,
            c => c.DigestReplyThresholdBytes, (c, value) => c with { DigestReplyThresholdBytes = value }),
    ];

    public static TunableSetting? Find(string name) => All.FirstOrDefault(setting => setting.Name == name);

    /// <summary>The value in a change, as people read it. Unknown names and values are left as they are.</summary>
    public static string Text(Setting setting) =>
        Find(setting.Name) is { Words.Count: > 0 } tunable && Parse(setting.Value) is { } value
            ? tunable.Text(value) : setting.Value;

    /// <summary>
    /// Why a change must not set these values, or null. It depends on no field in which replicas' files may differ.
    /// </summary>
    public static string? Problem(ClusterConfig config, IReadOnlyList<Setting> settings)
    {
        if (settings.Count == 0 || settings.DistinctBy(setting => setting.Name).Count() < settings.Count)
        {
            return "a change sets at least one setting, and each at most once";
        }
        foreach (Setting setting in settings)
        {
            if (Find(setting.Name) is not { } tunable)
            {
                return $"only these settings change online: {string.Join(", ", All.Select(s => s.Name))}";
            }
            if (Parse(setting.Value) is not { } value || !tunable.Allows(value))
            {
                return $"{tunable.Name} must be {(tunable.ZeroIsOff || tunable.Words.Count > 0 ? "" : "from ")}"
                    + tunable.Range;
            }
        }
        ClusterConfig after = Apply(config, settings);
        return after.WindowSize > config.CheckpointPeriod
            ? $"windowSize ({after.WindowSize}) must be from 1 to checkpointPeriod ({config.CheckpointPeriod})"
            : after.DataProblem;
    }

    /// <param name="settings">They have no <see cref="Problem"/>.</param>
    public static ClusterConfig Apply(ClusterConfig config, IReadOnlyList<Setting> settings) =>
        settings.Aggregate(config, (before, setting) => Find(setting.Name)!.With(before, Parse(setting.Value)!.Value));

    /// <summary>A configuration with the tunable values of another.</summary>
    public static ClusterConfig CopyFrom(ClusterConfig config, ClusterConfig source) =>
        All.Aggregate(config, (before, setting) =>
            setting.Get(before) == setting.Get(source) ? before : setting.With(before, setting.Get(source)));

    private static int? Parse(string digits) =>
        int.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out int value) ? value : null;
}

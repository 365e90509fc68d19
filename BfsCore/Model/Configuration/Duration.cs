using System.Globalization;
using System.Text.RegularExpressions;

namespace BfsCore.Model.Configuration;

/// <summary>The one grammar of durations, for options and settings: 90s, 30m, 1h30m, 1.5 hours, 1w.</summary>
internal static partial class Duration
{
    public const string Examples = "90s, 30m, 1h30m or 1w";

    private const int MaxLength = 100;
    private const decimal Day = TimeSpan.SecondsPerDay;

    /// <summary>Adds up numbers with their units, in any case. A number without a unit is no duration.</summary>
    /// <returns>Null if the text is not a duration.</returns>
    public static decimal? SecondsIn(string text)
    {
        if (text.Length > MaxLength || Parts().Match(text) is not { Success: true } match)
        {
            return null;
        }
        decimal? seconds = 0;
        foreach ((Capture number, Capture unit) in match.Groups["number"].Captures.Zip(match.Groups["unit"].Captures))
        {
            seconds += decimal.Parse(number.Value, CultureInfo.InvariantCulture) * SecondsPer(unit.Value);
        }
        return seconds;
    }

    /// <returns>Null if the word is not a unit.</returns>
    public static decimal? SecondsPer(string unit) => unit.ToUpperInvariant() switch
    {
        "MS" => 0.001m,
        "S" or "SEC" or "SECS" or "SECOND" or "SECONDS" => 1,
        "M" or "MIN" or "MINS" or "MINUTE" or "MINUTES" => TimeSpan.SecondsPerMinute,
        "H" or "HOUR" or "HOURS" => TimeSpan.SecondsPerHour,
        "D" or "DAY" or "DAYS" => Day,
        "W" or "WEEK" or "WEEKS" => 7 * Day,
        "Y" or "YEAR" or "YEARS" => 365 * Day,
        _ => null,
    };

    [GeneratedRegex(@"^\s*((?<number>[0-9]{1,12}(\.[0-9]+)?)\s*(?<unit>[a-zA-Z]+)\s*)+\z")]
    private static partial Regex Parts();
}

using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Options;

/// <summary>--wait: a duration, or a number of seconds.</summary>
internal sealed class WaitOption : Option<TimeSpan>
{
    public WaitOption(string description) : base("--wait")
    {
        Description = $"{description}. In seconds, or with a unit, as in 10m";
        HelpName = "TIME";
        CustomParser = Parse;
    }

    /// <summary>For the commands that start replicas.</summary>
    public static WaitOption AfterStart() => new("Also wait for what is started to catch up; exit with 1 after so "
        + "long without progress. With 0, never wait; by default, follow a state transfer only at a terminal");

    /// <returns>Null if the option was not given.</returns>
    public TimeSpan? In(ParseResult parsed) => parsed.GetResult(this) is null ? null : parsed.GetValue(this);

    private static TimeSpan Parse(ArgumentResult result)
    {
        string text = result.Tokens[^1].Value;
        decimal? seconds = int.TryParse(text, CultureInfo.InvariantCulture, out int number) ? number
            : Duration.SecondsIn(text);
        if (seconds is <= int.MaxValue)
        {
            return TimeSpan.FromSeconds((double)seconds);
        }
        result.AddError($"--wait '{text}' is not a valid duration; write seconds, or for example {Duration.Examples}");
        return default;
    }
}

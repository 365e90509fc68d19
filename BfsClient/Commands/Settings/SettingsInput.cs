using System.Globalization;
using System.Text.RegularExpressions;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Settings;

/// <summary>Reads settings as people type them, or paste them from cluster.json.</summary>
internal static partial class SettingsInput
{
    /// <summary>NAME VALUE or NAME=VALUE, any number of times. A duration may have several words.</summary>
    /// <returns>The names as in cluster.json, each with its text; null for a last name without a value.</returns>
    public static List<(string Name, string? Text)> Split(ClusterConfig config, IEnumerable<string> words)
    {
        var tokens = new Queue<string>(Token().Matches(string.Join(' ', words)).Select(m => m.Value.Trim(','))
            .Where(token => token.Length > 0));
        var pairs = new List<(string, string?)>();
        while (tokens.TryDequeue(out string? word))
        {
            string name = FindName(config, word);
            string? text = tokens.TryDequeue(out string? value) ? value : null;
            while (tokens.TryPeek(out string? more)
                && (Duration.SecondsPer(more) is not null || char.IsAsciiDigit(more[0])))
            {
                text += " " + tokens.Dequeue();
            }
            pairs.Add((name, text));
        }
        return pairs;
    }

    /// <exception cref="CommandException">The field does not change online, or the text is no value of it.</exception>
    public static Setting Parse(string name, string? text)
    {
        TunableSetting setting = TunableSettings.Find(name) ?? throw UsageError.Of(
            ClusterFields.KindOf(name) == FieldKind.Fixed ? $"{name} is fixed: {ClusterFields.WhyFixed(name)}"
            : $"{name} does not change online, because replicas and mounts rely on each other's value: unmount, stop "
                + "all replicas, edit cluster.json on every machine, and start them again");
        return ValueOf(setting, text ?? throw UsageError.Of($"{name} needs a value: {setting.Range}")) is { } value
            && setting.Allows(value) ? new Setting(name, value.ToString(CultureInfo.InvariantCulture))
            : throw UsageError.Of($"\"{text}\" is no value for {name}; it takes {setting.Range}"
                + (UnitMillis(name) > 0 ? $", or such a time with a unit, as in {Duration.Examples}" : ""));
    }

    private static string FindName(ClusterConfig config, string word)
    {
        string[] names = [.. ClusterFields.Summary(config).Keys];
        string letters = word.Replace("-", "", StringComparison.Ordinal).Replace("_", "", StringComparison.Ordinal);
        return Array.Find(names, name => name.Equals(letters, StringComparison.OrdinalIgnoreCase))
            ?? throw UsageError.Of($"there is no setting \"{word}\"; these change online: "
                + string.Join(", ", TunableSettings.All.Select(setting => setting.Name)));
    }

    private static int? ValueOf(TunableSetting setting, string text)
    {
        if (setting.Words.Count > 0)
        {
            int index = setting.Words.ToList().FindIndex(word => word.Equals(text, StringComparison.OrdinalIgnoreCase));
            return index < 0 ? null : index;
        }
        if (setting.ZeroIsOff && text.ToUpperInvariant() is "OFF" or "NEVER" or "NONE")
        {
            return 0;
        }
        string plain = ThousandsSeparator().Replace(text, "");
        decimal? value = null;
        if (Number().IsMatch(plain))
        {
            value = decimal.Parse(plain, CultureInfo.InvariantCulture);
        }
        else if (UnitMillis(setting.Name) > 0)
        {
            value = Duration.SecondsIn(plain) * 1000 / UnitMillis(setting.Name);
        }
        return value is <= int.MaxValue && decimal.IsInteger(value.Value) ? (int)value : null;
    }

    /// <summary>Zero for a setting that is no time.</summary>
    private static int UnitMillis(string name)
    {
        if (name.EndsWith("Seconds", StringComparison.Ordinal))
        {
            return 1_000;
        }
        if (name.EndsWith("Hours", StringComparison.Ordinal))
        {
            return 3_600_000;
        }
        return name.EndsWith("Millis", StringComparison.Ordinal) ? 1 : 0;
    }

    [GeneratedRegex("""[^\s=:"']+""")]
    private static partial Regex Token();

    // "1.500" is 1.5 to some and 1500 to others, so a fraction has at most two digits.
    [GeneratedRegex(@"^[0-9]{1,12}(\.[0-9]{1,2})?\z")]
    private static partial Regex Number();

    [GeneratedRegex("(?<=[0-9])(?<![0-9]{4})[,_](?=[0-9]{3}(?![0-9]))")]
    private static partial Regex ThousandsSeparator();
}

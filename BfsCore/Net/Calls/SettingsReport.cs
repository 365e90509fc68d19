using BfsCore.Membership;

namespace BfsCore.Net.Calls;

/// <summary>The configuration that a replica runs with. A faulty replica may report anything.</summary>
/// <param name="Fixed">The fixed fields, as in <see cref="ClusterFields.Summary"/>.</param>
/// <param name="Tunable">The tunable settings in use.</param>
internal sealed record SettingsReport(IReadOnlyDictionary<string, string> Fixed,
    IReadOnlyDictionary<string, string> Tunable)
{
    /// <summary>Names and values end up in messages, so only plain characters are accepted.</summary>
    public bool IsPrintable() => Fixed is not null && Tunable is not null
        && Fixed.Concat(Tunable).All(entry => IsPlain(entry.Key) && IsPlain(entry.Value));

    private static bool IsPlain(string? text) =>
        text?.All(c => char.IsAsciiLetterOrDigit(c) || c is ' ' or '-') == true;
}

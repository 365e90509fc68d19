using System.Globalization;
using System.Text.RegularExpressions;

namespace BfsClient.Commands.Terminal;

/// <summary>
/// Sizes as people write them: 1048576, 512M, 16GB, 1.5T, 500 MiB. All units are powers of 1024, so that 16G and 16GB
/// are the same size, the one that df -h shows.
/// </summary>
internal static partial class ByteSize
{
    private const string Units = "KMGTP";

    /// <returns>Bytes, rounded up; null when it is no such size.</returns>
    public static long? Parse(string text)
    {
        Match size = Syntax().Match(text.Trim().ToUpperInvariant());
        if (!decimal.TryParse(size.Groups["number"].ValueSpan, NumberStyles.AllowDecimalPoint,
            CultureInfo.InvariantCulture, out decimal number))
        {
            return null;
        }
        int shift = size.Groups["unit"].ValueSpan is [var unit]
            ? 10 * (Units.IndexOf(unit, StringComparison.Ordinal) + 1) : 0;
        // A fraction of a byte is a forgotten unit.
        return number > 0 && number <= long.MaxValue >> shift && (shift > 0 || decimal.IsInteger(number))
            ? (long)Math.Ceiling(number * (1L << shift))
            : null;
    }

    /// <summary>The error message for a value that <see cref="Parse"/> rejects.</summary>
    public static string Refusal(string option, string text) =>
        $"{option} '{text}' is no size; use for example 500M, 16GB or 1.5T";

    /// <summary>Whether a word is only a unit, like the second word of "500 MB".</summary>
    public static bool IsUnit(string word) => word is [>= 'A', ..] && Parse("1" + word) is not null;

    /// <summary>In the largest unit that fits, to two decimals.</summary>
    public static string Text(long bytes)
    {
        int power = Math.Min((int)long.Log2(bytes) / 10, Units.Length);
        decimal number = Math.Round((decimal)bytes / (1L << (10 * power)), 2);
        return power == 0 ? $"{bytes} bytes"
            : string.Create(CultureInfo.InvariantCulture, $"{number:0.##} {Units[power - 1]}iB");
    }

    [GeneratedRegex(@"^(?<number>[0-9.]+)\s*(((?<unit>[KMGTP])I?|I)?B|(?<unit>[KMGTP])I?|BYTES?)?\z")]
    private static partial Regex Syntax();
}

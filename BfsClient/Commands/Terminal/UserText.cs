using System.Text;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Terminal;

/// <summary>
/// Text that users or other machines chose, such as names, hosts and paths, made safe to print: it cannot move the
/// cursor, send a command to the terminal or forge a line.
/// </summary>
internal static class UserText
{
    /// <summary>One line. Control characters become <c>\ooo</c> for each byte, as in file names in logs.</summary>
    public static string Of(string text) => Escape(text, keepLines: false);

    /// <summary>The same for tables and coloured lines, where brackets are markup.</summary>
    public static string Markup(string text) => Spectre.Console.Markup.Escape(Of(text));

    /// <summary>A message that may have several lines, and may quote this program's arguments.</summary>
    public static string Message(string text) => Message(text, Environment.GetCommandLineArgs());

    /// <summary>Line breaks stay, except those that were typed in one of the arguments.</summary>
    public static string Message(string text, IEnumerable<string> arguments)
    {
        // By parts, since a path is quoted in its absolute form, and of a list only one item, perhaps trimmed.
        foreach (string part in arguments.SelectMany(word => word.Split('/', '=', ','))
            .SelectMany(part => new[] { part, part.Trim() }).Where(part => part.Contains('\n')))
        {
            text = text.Replace(part, Of(part), StringComparison.Ordinal);
        }
        return Escape(text, keepLines: true);
    }

    private static string Escape(string text, bool keepLines)
    {
        var shown = new StringBuilder(text.Length);
        foreach ((int i, char c) in text.Index())
        {
            bool isRawByte = char.IsLowSurrogate(c) && !(i > 0 && char.IsHighSurrogate(text[i - 1]));
            if (isRawByte || (IsControl(c) && !(keepLines && c == '\n')))
            {
                shown.Append(PrintableName.Of(RawPath.Encode(c.ToString())));
            }
            else
            {
                shown.Append(c);
            }
        }
        return shown.ToString();
    }

    /// <summary>With Unicode's line and paragraph separators, and the characters that reorder a line.</summary>
    private static bool IsControl(char c) =>
        char.IsControl(c) || (int)c is (>= 0x2028 and <= 0x202E) or (>= 0x2066 and <= 0x2069);
}

namespace BfsClient.Mount.Windows;

/// <summary>
/// Matches a name against a search pattern ([MS-FSA] section 2.1.4.4). Besides * and ?, a pattern may have three
/// wildcards into which Windows translates the "*.", "?" and "." of DOS programs.
/// </summary>
internal static class WindowsPattern
{
    private const char DosStar = '<';
    private const char DosQuestionMark = '>';
    private const char DosDot = '"';

    public static bool HasWildcard(ReadOnlySpan<char> pattern) => pattern.ContainsAny("*?<>\"");

    public static bool Matches(ReadOnlySpan<char> pattern, ReadOnlySpan<char> name)
    {
        int lastDot = name.LastIndexOf('.');
        // The pattern positions that the name so far can reach.
        var places = new bool[pattern.Length + 1];
        places[0] = true;
        Skip(pattern, places, name, 0);
        for (int i = 0; i < name.Length; i++)
        {
            var next = new bool[pattern.Length + 1];
            for (int p = 0; p < pattern.Length; p++)
            {
                if (places[p])
                {
                    bool stays = pattern[p] == '*' || (pattern[p] == DosStar && (lastDot < 0 || i <= lastDot));
                    next[p] |= stays;
                    next[p + 1] |= Takes(pattern[p], name[i]);
                }
            }
            places = next;
            Skip(pattern, places, name, i + 1);
        }
        return places[^1];
    }

    private static bool Takes(char expected, char c) => expected switch
    {
        '*' or DosStar => false,
        '?' => true,
        DosQuestionMark => c != '.',
        DosDot => c == '.',
        _ => char.ToUpperInvariant(expected) == char.ToUpperInvariant(c),
    };

    /// <summary>Skips wildcards that can match the empty string before the character at <paramref name="i"/>.</summary>
    private static void Skip(ReadOnlySpan<char> pattern, bool[] places, ReadOnlySpan<char> name, int i)
    {
        bool atEnd = i == name.Length;
        for (int p = 0; p < pattern.Length; p++)
        {
            places[p + 1] |= places[p] && pattern[p] switch
            {
                '*' or DosStar => true,
                DosQuestionMark => atEnd || name[i] == '.',
                DosDot => atEnd,
                _ => false,
            };
        }
    }
}

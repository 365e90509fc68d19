using System.Text.RegularExpressions;

namespace BfsTests.Documents;

/// <summary>A page of documentation in Markdown.</summary>
/// <param name="path">Below the project's directory.</param>
internal sealed partial class Page(string path, string text)
{
    /// <summary>Without fenced blocks, but with as many lines.</summary>
    private readonly string _prose = Fenced().Replace(text, m => new string('\n', m.Value.Count(c => c == '\n')));

    public string Path => path;

    public bool HasHeading(string heading) => HasAnchor(AnchorOf(heading));

    /// <summary>Whether "#anchor" in a link leads to a heading of this page.</summary>
    public bool HasAnchor(string anchor) =>
        Heading().Matches(_prose).Any(m => AnchorOf(m.Groups[1].Value) == anchor);

    /// <summary>Rows of tables, code and images cannot be broken, nor can a single long word.</summary>
    public IEnumerable<string> LinesAbove(int length) => _prose.Split('\n').Index()
        .Where(l => l.Item.Length > length && !Unbreakable().IsMatch(l.Item))
        .Select(l => $"{path}:{l.Index + 1}");

    public IEnumerable<string> Links() => Link().Matches(_prose).Select(m => m.Groups[1].Value);

    /// <summary>What begins, in text or a command, like a path among the project's sources.</summary>
    public IEnumerable<string> Paths(string root) => PathInText().Matches(text)
        .Select(m => m.Groups[1].Value.TrimEnd('.'))
        .Where(p => !p.StartsWith("artifacts/", StringComparison.Ordinal))
        .Where(p => System.IO.Path.Exists(System.IO.Path.Combine(root, p[..p.IndexOf('/', StringComparison.Ordinal)])));

    /// <summary>As GitHub makes them: letters, digits and hyphens, in lower case.</summary>
    private static string AnchorOf(string heading) =>
        NotInAnchors().Replace(heading.Trim().ToLowerInvariant(), "").Replace(' ', '-');

    [GeneratedRegex("^```.*?^```", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Fenced();

    [GeneratedRegex("^#+ (.+)$", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex NotInAnchors();

    [GeneratedRegex(@"^(\||    |!\[|\s*\S+$)")]
    private static partial Regex Unbreakable();

    [GeneratedRegex(@"\]\(([^)\s]+)\)")]
    private static partial Regex Link();

    [GeneratedRegex(@"(?<![\w/~.$*-])(?:\./)?((?:[\w-][\w.-]*/)+[\w.*-]+)")]
    private static partial Regex PathInText();
}

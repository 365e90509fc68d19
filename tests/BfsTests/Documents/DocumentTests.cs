using System.Text.RegularExpressions;

namespace BfsTests.Documents;

/// <summary>Lines fit the screen, and whatever pages and comments refer to exists.</summary>
public partial class DocumentTests
{
    private const int MaxLineLength = 120;

    private static readonly string s_root = Repository.Root;

    /// <summary>All files, below the project's directory.</summary>
    private static readonly string[] s_files = [.. FilesIn(s_root).Select(f => Path.GetRelativePath(s_root, f))];

    private static readonly Page[] s_pages = [.. Files(".md").Select(f => new Page(f, Read(f)))];

    [Fact]
    public void Lines_of_prose_have_at_most_120_characters() =>
        None(s_pages.SelectMany(page => page.LinesAbove(MaxLineLength)));

    [Fact]
    public void Lines_of_code_have_at_most_120_characters() => None(Files(".cs").SelectMany(LongLinesOfCode));

    [Fact]
    public void Links_lead_somewhere() => None(s_pages.SelectMany(page => page.Links()
        .Where(link => !LeadsSomewhere(page, link)).Select(link => $"{page.Path}: {link}")));

    [Fact]
    public void Files_that_pages_name_exist() => None(s_pages.SelectMany(page => page.Paths(s_root)
        .Where(path => !Exists(path)).Select(path => $"{page.Path}: {path}")));

    /// <summary>As in: docs/internals/leases.md, "Leases".</summary>
    [Fact]
    public void Pages_and_headings_that_code_names_exist() => None(Files(".cs").SelectMany(file =>
        PageInCode().Matches(LineInComment().Replace(Read(file), " "))
            .Where(m => Array.Find(s_pages, p => p.Path == m.Groups["page"].Value) is not { } page
                || (m.Groups["heading"] is { Success: true, Value: var heading } && !page.HasHeading(heading)))
            .Select(m => $"{file}: {m.Value}")));

    [Fact]
    public void Each_pitfall_names_a_test_that_exists()
    {
        string tests = string.Concat(Files(".cs").Where(f => f.StartsWith("tests/", StringComparison.Ordinal))
            .Select(f => f + Read(f)));
        string[] rows = [.. Read("docs/internals/pitfalls.md").Split('\n').Where(line => PitfallRow().IsMatch(line))];
        Assert.NotEmpty(rows);
        foreach (string row in rows)
        {
            string[] names = [.. Quoted().Matches(row.Split('|')[^2]).Select(m => m.Groups[1].Value)];
            Assert.True(names.Length > 0, row);
            None(names.Where(name => !tests.Contains(name, StringComparison.Ordinal) && !Exists(name)));
        }
    }

    private static string Read(string file) => File.ReadAllText(Path.Combine(s_root, file));

    private static IEnumerable<string> Files(string ending) =>
        s_files.Where(f => f.EndsWith(ending, StringComparison.Ordinal));

    /// <summary>Without what builds and tools leave there.</summary>
    private static IEnumerable<string> FilesIn(string directory) => Directory.EnumerateFiles(directory)
        .Concat(Directory.EnumerateDirectories(directory)
            .Where(d => Path.GetFileName(d) is var name && name is not ("bin" or "obj") && name[0] != '.')
            .SelectMany(FilesIn));

    /// <summary>Text in raw string literals is what it must be, a script or a page.</summary>
    private static IEnumerable<string> LongLinesOfCode(string file)
    {
        bool inText = false;
        foreach ((int i, string line) in Read(file).Split('\n').Index())
        {
            bool wasInText = inText;
            inText ^= RawQuotes().Count(line) % 2 != 0;
            if (line.Length > MaxLineLength && !(wasInText && inText))
            {
                yield return $"{file}:{i + 1}";
            }
        }
    }

    private static bool LeadsSomewhere(Page from, string link)
    {
        if (link.Contains("://", StringComparison.Ordinal))
        {
            return Uri.TryCreate(link, UriKind.Absolute, out _);
        }
        string[] parts = link.Split('#', 2);
        string directory = Path.Combine(s_root, Path.GetDirectoryName(from.Path)!);
        string path = parts[0].Length == 0
            ? from.Path : Path.GetRelativePath(s_root, Path.Combine(directory, parts[0]));
        return parts.Length == 1
            ? Exists(path) : Array.Find(s_pages, p => p.Path == path)?.HasAnchor(parts[1]) == true;
    }

    /// <summary>Whether it is a file or directory of the project; "*" stands for anything within a name.</summary>
    private static bool Exists(string path)
    {
        string pattern = Regex.Escape(path.TrimEnd('/')).Replace(@"\*", "[^/]*", StringComparison.Ordinal);
        return Array.Exists(s_files, f => Regex.IsMatch(f, $"^{pattern}(/|$)"));
    }

    /// <summary>Whoever breaks something sees all places at once.</summary>
    private static void None(IEnumerable<string> places)
    {
        string all = string.Join('\n', places);
        Assert.True(all.Length == 0, all);
    }

    [GeneratedRegex("""(?<page>docs/[\w/-]+\.md)(, "(?<heading>[^"]+)")?""")]
    private static partial Regex PageInCode();

    [GeneratedRegex(@"\n\s*///? ")]
    private static partial Regex LineInComment();

    [GeneratedRegex(@"^\| \d")]
    private static partial Regex PitfallRow();

    [GeneratedRegex("`([^`]+)`")]
    private static partial Regex Quoted();

    [GeneratedRegex("\"{3,}")]
    private static partial Regex RawQuotes();
}

using System.Text;
using System.Text.RegularExpressions;

namespace BfsSim.Mutants;

/// <summary>
/// Puts many mutants into one build (mutant schemata): the body of a changed method or property is there once for each
/// of its mutants and once unchanged, and an environment variable chooses. Bodies are recognized by the layout that
/// the formatter enforces. A mutant that is not inside one, or whose switch does not compile, gets a build of its own.
/// </summary>
internal static partial class MutantSwitches
{
    /// <summary>Names the mutant that is switched on.</summary>
    public const string Variable = "BFS_MUTANT";

    private const string Switch = $$"""

        file static class MutantSwitch
        {
            public static readonly string? Name = System.Environment.GetEnvironmentVariable("{{Variable}}");
        }
        """;

    /// <summary>Whether the mutant changes just one body in this text of its file.</summary>
    /// <exception cref="InvalidDataException">It does not apply.</exception>
    public static bool Fits(Mutant mutant, string text)
    {
        string mutated = mutant.Apply(text);
        return mutant.Also is null && Member().Matches(text).Any(member => BodyIn(mutated, text, member) is not null);
    }

    /// <summary>The text of a file with a switch for each of these mutants, all of which fit.</summary>
    public static string Insert(IEnumerable<Mutant> mutants, string text)
    {
        (string Name, string Text)[] variants = [.. mutants.Select(mutant => (mutant.Name, mutant.Apply(text)))];
        return Member().Replace(text, member =>
        {
            var branches = new StringBuilder();
            foreach ((string name, string mutated) in variants)
            {
                if (BodyIn(mutated, text, member) is { } body)
                {
                    branches.Append("if (MutantSwitch.Name == \"").Append(name).Append("\") ")
                        .Append(Block(member, body)).Append(" else ");
                }
            }
            if (branches.Length == 0)
            {
                return member.Value;
            }
            string head = member.Groups["head"].Value, choice = branches + Block(member, member.Groups["body"].Value);
            return head.EndsWith(')') ? $"{head} {{ {choice} }}" : $"{head} {{ get {{ {choice} }} }}";
        }) + Switch;
    }

    /// <returns>The member's body in the mutated text; null if anything outside that body differs.</returns>
    private static string? BodyIn(string mutated, string text, Match member)
    {
        Group body = member.Groups["body"];
        string before = text[..body.Index], after = text[(body.Index + body.Length)..];
        bool isInside = mutated.Length > before.Length + after.Length
            && mutated.StartsWith(before, StringComparison.Ordinal)
            && mutated.EndsWith(after, StringComparison.Ordinal);
        return isInside ? mutated[before.Length..^after.Length] : null;
    }

    private static string Block(Match member, string body) =>
        !member.Groups["arrow"].Success || NoResult().IsMatch(member.Groups["head"].Value)
            ? $"{{ {body} }}" : $"{{ return {body} }}";

    /// <summary>A method or property of a top-level type, whose body is a block or ends with a semicolon.</summary>
    [GeneratedRegex("""
        ^(?<head>\ {4}(public|internal|protected|private)\ (?![\w\ ]*\b(class|struct|record)\b)
            [^;{}=(]*(\(((?!=>)[^;{}])*\))?)
        ((?<=\))\n\ {4}(?<body>\{\n(.*\n)*?\ {4}\})$ | \s*(?<arrow>=>)(?<body>[^;]*;))
        """, RegexOptions.Multiline | RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex Member();

    [GeneratedRegex(@" (void|async (Value)?Task) ")]
    private static partial Regex NoResult();
}

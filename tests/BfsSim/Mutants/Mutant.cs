using System.Text.RegularExpressions;

namespace BfsSim.Mutants;

/// <summary>A protection of the protocol and what the source looks like without it.</summary>
/// <param name="Name">For the command line.</param>
/// <param name="Protection">What is removed, in words.</param>
/// <param name="Source">Where it is demanded: a section of the thesis or a known pitfall.</param>
/// <param name="File">Path below the root of the sources.</param>
/// <param name="Fragment">The text that is the protection; it occurs once in the file.</param>
/// <param name="Replacement">What stands there without it.</param>
public sealed record Mutant(string Name, string Protection, string Source, string File, string Fragment,
    string Replacement)
{
    /// <summary>The violation must be found within so many seeds.</summary>
    public int Seeds { get; init; } = 1000;

    /// <summary>A name in <see cref="SimProfiles"/>: which seeds; null for the common mix.</summary>
    public string? Profile { get; init; } = SimProfiles.LiarName;

    /// <summary>The soak looks for it, with these faults; null if the simulator does.</summary>
    internal string? SoakFaults { get; init; }

    /// <summary>Without the protection the system stops; else only a violation of safety counts as found.</summary>
    public bool Stops { get; init; }

    /// <summary>
    /// "ClassName.Method_name" of a test in BfsTests that must fail without the protection; no seeds are tried then.
    /// </summary>
    internal string? Test { get; init; }

    /// <summary>Why the protection is redundant, so that nothing can fail; null for those that must be found.</summary>
    public string? Survives { get; init; }

    /// <summary>Where a protection is in two places, the other one; in the same library.</summary>
    public (string File, string Fragment, string Replacement)? Also { get; init; }

    internal string Library => File.Split('/')[0];

    /// <summary>One for each place that is changed.</summary>
    public IEnumerable<Mutant> Edits => Also is var (file, fragment, replacement)
        ? [this, this with { File = file, Fragment = fragment, Replacement = replacement }] : [this];

    /// <summary>The file without the protection. Where the sources break a line does not matter.</summary>
    /// <exception cref="InvalidDataException">The fragment is not there exactly once: the list has to follow the
    /// sources.</exception>
    public string Apply(string text)
    {
        string pattern = string.Join(@"\s+", Fragment.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries)
            .Select(Regex.Escape));
        MatchCollection found = Regex.Matches(text, pattern);
        if (found.Count != 1)
        {
            throw new InvalidDataException(
                $"{Name}: in {File} there is {(found.Count == 0 ? "no" : "more than one")} \"{Fragment}\"");
        }
        return text[..found[0].Index] + Replacement + text[(found[0].Index + found[0].Length)..];
    }
}

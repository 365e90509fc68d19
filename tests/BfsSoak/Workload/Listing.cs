using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>Describes a tree for comparison: names, types, modes, owners, times, links and content.</summary>
internal static class Listing
{
    /// <summary>It skips the content of the writers' large directories, MACHINE.LIFE: the history has that.</summary>
    private const string Script = """
        cd "$0"
        {
          find . -mindepth 1 -type d -printf '%p %M %U %G %T@\n' -o -printf '%p %M %U %G %T@ %s %n %l\n'
          find . -regex '\./[^/]*\.[0-9]+' -type d -prune -o -type f -print0 | xargs -0 -r sha256sum
        } | sort >"$1"
        """;

    public static string[] Of(Run run, string directory)
    {
        string file = run.PathOf($"listing-{Guid.NewGuid()}");
        Command.Must("bash", "-eo", "pipefail", "-c", Script, directory, file);
        string[] lines = File.ReadAllLines(file);
        File.Delete(file);
        return lines;
    }

    /// <param name="what">Completes "DIRECTORY differs from".</param>
    public static void Compare(Run run, string directory, string[] expected, string what)
    {
        string[] found = Of(run, directory);
        if (!found.SequenceEqual(expected))
        {
            throw new SoakFailure($"{directory} differs from {what}:" + string.Concat(
                expected.Except(found).Take(5).Select(line => $"\n  lacks {line}")
                    .Concat(found.Except(expected).Take(5).Select(line => $"\n  has {line}"))));
        }
    }
}

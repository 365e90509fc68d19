using System.Globalization;

namespace BfsSim.Mutants;

/// <summary>What a seed showed when a protection was gone.</summary>
internal sealed record Finding(long Seed, string Failure);

/// <summary>The seed that last found each mutant, which the next run tries first. A line is "NAME SEED".</summary>
internal sealed class MutantSeeds
{
    private readonly string _path;
    private readonly SortedDictionary<string, long> _seeds = new(StringComparer.Ordinal);

    public MutantSeeds(string sources)
    {
        _path = Path.Combine(sources, "tests", "BfsSim", "Mutants", "seeds.txt");
        foreach (string[] words in File.ReadLines(_path).Select(line => line.Split(' ')))
        {
            _seeds[words[0]] = long.Parse(words[1], CultureInfo.InvariantCulture);
        }
    }

    public long? Last(Mutant mutant) => _seeds.TryGetValue(mutant.Name, out long seed) ? seed : null;

    /// <summary>Writes the file at once: a run takes long, and may be ended.</summary>
    /// <param name="finding">Null if the mutant has survived.</param>
    public void Note(Mutant mutant, Finding? finding)
    {
        _seeds.Remove(mutant.Name);
        if (finding is not null)
        {
            _seeds[mutant.Name] = finding.Seed;
        }
        File.WriteAllLines(_path, _seeds.Select(pair => FormattableString.Invariant($"{pair.Key} {pair.Value}")));
    }
}

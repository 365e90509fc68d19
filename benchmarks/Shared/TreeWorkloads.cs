using System.Diagnostics;

namespace BfsBench;

/// <summary>What one mount does in <see cref="SharedBenchmark"/>, alone or in the company of others.</summary>
/// <param name="scratch">For the files that are copied.</param>
internal sealed class TreeWorkloads(SharedLoad load, Scratch scratch)
{
    public const string PostMark = "postmark";

    private const string NewTree = "tree";

    private readonly string _tree = scratch.Make("tree"), _flat = scratch.Make("flat");

    // Rounds are summed: a median would hide those that a lister hits.
    private readonly OrderedDictionary<(string Workload, string Company), (double Count, double Seconds)> _sums = [];

    private volatile string _busy = NewTree;

    /// <summary>The name of the directory that is being changed.</summary>
    public string Busy => _busy;

    /// <summary>Files, or PostMark's transactions, a second.</summary>
    public IEnumerable<(string Workload, string Company, double Rate)> Rates =>
        _sums.Select(sum => (sum.Key.Workload, sum.Key.Company, sum.Value.Count / sum.Value.Seconds));

    public static double Time(Action work)
    {
        long begin = Stopwatch.GetTimestamp();
        work();
        return Stopwatch.GetElapsedTime(begin).TotalSeconds;
    }

    public static void Remove(string target) => ChildProgram.Run("rm", "-r", target);

    public void WriteSources(byte[] content)
    {
        for (int i = 0; i < load.Copies; i++)
        {
            SourceTree.WriteTo(Directory.CreateDirectory(Path.Combine(_tree, $"copy{i}")).FullName);
        }
        for (int i = 0; i < load.Files; i++)
        {
            File.WriteAllBytes(Path.Combine(_flat, $"file{i}"), content);
        }
    }

    public void CopyTree(string target) => Copy(_tree, target);

    /// <summary>Leaves a tree for each round to remove: a mount must request it, whereas it holds a new one.</summary>
    public void CopyOlderTrees(string home, string company)
    {
        for (int round = load.FirstRound; round <= load.Rounds; round++)
        {
            CopyTree(Path.Combine(home, $"{company}{round}"));
        }
    }

    /// <param name="round">Round 0 is not counted.</param>
    public void Run(string home, string company, int round)
    {
        string target = Path.Combine(home, NewTree);
        if (load.IsFull)
        {
            _busy = $"{company}{round}";
            Note("remove-old", load.Files, Time(() => Remove(Path.Combine(home, _busy))));
            _busy = NewTree;
        }
        CopyAndRemove("", _tree);
        if (load.IsFull)
        {
            CopyAndRemove("-flat", _flat);
        }
        if (new PostMarkProgram(load.PostMark).WhyNot() is null)
        {
            Directory.CreateDirectory(target);
            Note(PostMark, load.PostMark.Transactions, PostMarkProgram.Time(target, load.PostMark).Transactions);
            Remove(target);
        }

        void CopyAndRemove(string suffix, string source)
        {
            Note($"copy{suffix}", load.Files, Time(() => Copy(source, target)));
            Note($"remove{suffix}", load.Files, Time(() => Remove(target)));
        }

        void Note(string workload, int count, double seconds)
        {
            if (round > 0)
            {
                (double Count, double Seconds) sum = _sums.GetValueOrDefault((workload, company));
                _sums[(workload, company)] = (sum.Count + count, sum.Seconds + seconds);
            }
        }
    }

    /// <summary>Begins new sums.</summary>
    public void Clear() => _sums.Clear();

    private static void Copy(string source, string target) => ChildProgram.Run("cp", "-r", source, target);
}

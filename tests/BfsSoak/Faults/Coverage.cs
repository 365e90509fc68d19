namespace BfsSoak.Faults;

/// <summary>In how many episodes each fault and each pair of faults occurred.</summary>
internal sealed class Coverage
{
    private readonly Dictionary<(Fault, Fault), int> _episodes = [];

    public int this[Fault one, Fault other] => _episodes.GetValueOrDefault((one, other));

    public void Add(IReadOnlyCollection<Fault> together)
    {
        foreach ((Fault one, Fault other) in together.SelectMany(one => together.Select(other => (one, other))))
        {
            _episodes[(one, other)] = this[one, other] + 1;
        }
    }

    /// <summary>The pairs of these faults that could have occurred together and did not.</summary>
    public (Fault, Fault)[] Missing(Fault[] faults) => [.. Pairs(faults).Where(p => this[p.One, p.Other] == 0)];

    public IEnumerable<string> Table(Fault[] faults)
    {
        yield return $"{"fault",-9}{"episodes",8} " + string.Concat(faults.Select(f => $"{Short(f),5}"));
        foreach (Fault row in faults)
        {
            yield return $"{row.Name(),-9}{this[row, row],8} " + string.Concat(faults.Select(column =>
                $"{(row.CombinesWith(column) ? $"{this[row, column]}" : "-"),5}"));
        }
        int pairs = Pairs(faults).Count();
        yield return $"{pairs - Missing(faults).Length} of {pairs} possible pairs occurred together";
    }

    private static string Short(Fault fault) => string.Concat(fault.Name().Take(4));

    private static IEnumerable<(Fault One, Fault Other)> Pairs(Fault[] faults) =>
        faults.SelectMany(one => faults.Where(other => one < other && one.CombinesWith(other)).Select(o => (one, o)));
}

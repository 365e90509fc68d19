namespace BfsBench;

/// <summary>The figures of one size. Each is shown and saved at once, because a run is long.</summary>
internal sealed class ScaleColumn(Results results, string label)
{
    public const string Prefix = "scale-";

    public void Add(string name, string unit, double value)
    {
        results.Add(Prefix + name, label, unit, value);
        results.Keep();
        Output.Say($"  {name}: {ResultTable.Text(value)} {unit}");
    }

    /// <summary>Null if it was not measured.</summary>
    public double? Find(string name) =>
        results.Figures().FirstOrDefault(f => f.System == label && f.Benchmark == Prefix + name)?.Value;

    /// <summary>Runs a step, and reports its failure instead of ending the run.</summary>
    /// <returns>Whether it succeeded.</returns>
    public bool Try(string step, Action work)
    {
        try
        {
            Output.WithProgress($"{label}: {step}", 1, _ => work());
            return true;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            Fail(step, e);
            return false;
        }
    }

    public void Fail(string step, Exception failure)
    {
        CleanUp.StayIfEnding();
        results.Failed($"{label}: {step} failed: {failure.Message}");
        results.Keep();
    }
}

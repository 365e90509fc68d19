namespace BfsSoak.Checking;

/// <summary>
/// A block or a name. A read may return any of its updates, unless a later one was promised to the reader.
/// </summary>
/// <param name="initial">The version before the first update: a hole, or no file.</param>
internal sealed class Register(string initial)
{
    private readonly List<Update> _updates = [];

    public void Add(Update update) => _updates.Add(update);

    /// <returns>What is wrong with reading this version; null if nothing is.</returns>
    public Finding? Judge(string version, Viewpoint view)
    {
        if (version == Blocks.Garbage)
        {
            // A read may overlap a write that was not promised to it.
            return _updates.Exists(u => u.PromiseTo(view) is null) ? null : new Finding("is torn, but nobody writes");
        }
        Finding? problem = null;
        for (int i = _updates.Count - 1; i >= 0; i--)
        {
            if (_updates[i].Version == version)
            {
                if ((Fencing(_updates[i], view) ?? Staleness(i, view)) is not { } found)
                {
                    return null;
                }
                // Only a name's absence has several updates.
                problem ??= found;
            }
        }
        if (version != initial)
        {
            return problem ?? new Finding($"is {version}, which nobody wrote there");
        }
        return Staleness(-1, view) is { } stale ? problem ?? stale : null;
    }

    /// <summary>The writer's kernel may show a refused write until the file is locked again.</summary>
    private static Finding? Fencing(Update seen, Viewpoint view) =>
        seen.Fenced is { } takeover && (seen.Mount != view.Mount || seen.Settled < view.Locked?.Number)
            ? new Finding($"is {seen.Version}, written under a lost lock", takeover.Entry, seen.Began.Entry) : null;

    /// <param name="index">Of the update that was read; -1 for the initial version.</param>
    private Finding? Staleness(int index, Viewpoint view)
    {
        Update? seen = index < 0 ? null : _updates[index];
        for (int i = _updates.Count - 1; i > index; i--)
        {
            if (seen?.Precedes(_updates[i]) != false && _updates[i].PromiseTo(view) is { } promise)
            {
                return new Finding($"is {seen?.Version ?? initial}, but {promise.Problem}",
                    seen is null ? promise.Evidence : [seen.Began.Entry, .. promise.Evidence]);
            }
        }
        return null;
    }
}

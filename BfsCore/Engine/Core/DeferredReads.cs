using System.Diagnostics.CodeAnalysis;

namespace BfsCore.Engine.Core;

/// <summary>
/// Read-only requests that wait for committed state (§5.1.3): at most one per slot, in arrival order.
/// </summary>
internal sealed class DeferredReads(int places, RequestPool pool)
{
    private readonly StoredRequest?[] _requests = new StoredRequest?[places];
    private readonly SeqNum[] _from = new SeqNum[places];
    private readonly List<int> _order = new(places);

    public int Count => _order.Count;

    /// <param name="from">
    /// The last batch that had prepared when the request arrived, which the state must reflect. Waiting for later
    /// batches too could starve the read.
    /// </param>
    public void Add(int place, StoredRequest request, SeqNum from)
    {
        if (_requests[place] is { } earlier)
        {
            pool.Release(earlier);
        }
        else
        {
            _order.Add(place);
        }
        (_requests[place], _from[place]) = (request, from);
    }

    /// <summary>Dequeues the next read that the committed state can serve; the caller releases it.</summary>
    public bool TryTake(SeqNum committed, [NotNullWhen(true)] out StoredRequest? request)
    {
        for (int i = 0; i < Count; i++)
        {
            int place = _order[i];
            if (_from[place] <= committed)
            {
                (request, _requests[place]) = (_requests[place]!, null);
                _order.RemoveAt(i);
                return true;
            }
        }
        request = null;
        return false;
    }

    /// <summary>No batch above this one has committed anywhere.</summary>
    public void ExpectNothingAbove(SeqNum last)
    {
        foreach (int place in _order)
        {
            _from[place] = SeqNum.Min(_from[place], last);
        }
    }
}

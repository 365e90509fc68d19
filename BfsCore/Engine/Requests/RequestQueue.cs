using BfsCore.Engine.Core;
using BfsCore.Model;

namespace BfsCore.Engine.Requests;

/// <summary>
/// The FIFO queue of requests that await execution (§2.3.5 fairness, §5.5). The primary batches them from the front,
/// but may skip those of a client that already has its share of the batch.
/// </summary>
/// <param name="firstArrival">The base of the arrival numbers, so that those of two queues differ.</param>
internal sealed class RequestQueue(long firstArrival = 0)
{
    private readonly LinkedList<StoredRequest> _requests = new();
    private long _arrivals = firstArrival;
    private int _signed;

    public StoredRequest? First => _requests.First?.Value;
    public StoredRequest? FirstUnordered { get; private set; }
    public int Count => _requests.Count;

    /// <summary>How many requests are not yet in a batch.</summary>
    public int UnorderedCount { get; private set; }

    public StoredRequest? FirstSigned => SignedFrom(First);

    internal bool AnySigned => _signed > 0;

    /// <summary>The first signed request from the given one on.</summary>
    internal StoredRequest? SignedFrom(StoredRequest? request)
    {
        if (!AnySigned)
        {
            return null;
        }
        while (request is { Signed: false })
        {
            request = request.Next;
        }
        return request;
    }

    public void Append(StoredRequest request) => Link(request, _requests.Last);

    /// <summary>Adds a request directly behind one that is not in a batch.</summary>
    internal void InsertAfter(StoredRequest unordered, StoredRequest request)
    {
        BfsAssert.That(unordered.Queued && !unordered.Ordered);
        Link(request, unordered.Node);
    }

    private void Link(StoredRequest request, LinkedListNode<StoredRequest>? previous)
    {
        BfsAssert.That(!request.Queued && !request.Ordered);
        request.Arrival = ++_arrivals;
        if (previous is null)
        {
            _requests.AddFirst(request.Node);
        }
        else
        {
            _requests.AddAfter(previous, request.Node);
        }
        FirstUnordered ??= request;
        UnorderedCount++;
        _signed += request.Signed ? 1 : 0;
    }

    /// <summary>Updates the count after a queued request's signed flag has changed.</summary>
    public void NoteSigned(bool signed) => _signed += signed ? 1 : -1;

    /// <summary>Marks a request as added to a batch.</summary>
    public void MarkOrdered(StoredRequest request)
    {
        BfsAssert.That(request.Queued && !request.Ordered);
        request.Ordered = true;
        UnorderedCount--;
        SkipOrdered();
    }

    private void SkipOrdered()
    {
        while (FirstUnordered is { Ordered: true })
        {
            FirstUnordered = FirstUnordered.Next;
        }
    }

    /// <summary>Marks all requests unordered, for a new view. Those already executed are detected later.</summary>
    public void ForgetOrder()
    {
        foreach (StoredRequest request in _requests)
        {
            request.Ordered = false;
        }
        FirstUnordered = First;
        UnorderedCount = Count;
    }

    public void Remove(StoredRequest request)
    {
        BfsAssert.That(request.Queued);
        if (ReferenceEquals(FirstUnordered, request))
        {
            FirstUnordered = request.Next;
            SkipOrdered();
        }
        _requests.Remove(request.Node);
        UnorderedCount -= request.Ordered ? 0 : 1;
        _signed -= request.Signed ? 1 : 0;
    }
}

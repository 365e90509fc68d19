namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Bounds the bytes in the queue by time: it may hold what the replicas have confirmed in the last quarter of a second.
/// So a recall is answered about that soon on any link, and little is pending when a link fails.
/// </summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class QueueWindow(Func<long> nowMicros)
{
    private const long SpanMicros = 250_000;

    /// <summary>One full batch, so that a mount that was idle completes a small file at once.</summary>
    private const int MinBytes = 64 * 1024;

    private readonly Queue<(long Micros, int Bytes)> _confirmed = new();
    private long _confirmedBytes;

    public void NoteConfirmed(int bytes)
    {
        DropOld();
        _confirmed.Enqueue((nowMicros(), bytes));
        _confirmedBytes += bytes;
    }

    public bool Admits(long queuedBytes)
    {
        if (queuedBytes <= MinBytes)
        {
            return true;
        }
        DropOld();
        return queuedBytes <= _confirmedBytes;
    }

    private void DropOld()
    {
        long since = nowMicros() - SpanMicros;
        while (_confirmed.TryPeek(out (long Micros, int Bytes) oldest) && oldest.Micros < since)
        {
            _confirmedBytes -= _confirmed.Dequeue().Bytes;
        }
    }
}

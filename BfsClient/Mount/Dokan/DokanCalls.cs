using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.Windows;

namespace BfsClient.Mount.Dokan;

/// <summary>Counts the calls of Windows, and lists those that wait. For the loop's thread only.</summary>
internal sealed class DokanCalls
{
    private readonly Dictionary<long, PendingCall> _pending = [];
    private long _lastNumber;

    public CallCounters Counters { get; } = new();

    public IEnumerable<PendingCall> Pending => _pending.Values;

    /// <summary>A call has not completed at once.</summary>
    /// <returns>Its number for <see cref="End"/>, above 0.</returns>
    public long NoteWaiting(in PendingCall call)
    {
        _pending.Add(++_lastNumber, call);
        return _lastNumber;
    }

    /// <param name="number">0 if it has not waited.</param>
    public void End(in PendingCall call, long number, NtStatus status, int bytes)
    {
        bool hasWaited = number != 0 && _pending.Remove(number);
        Counters.Count(call.Kind, call.StartMicros, hasWaited, status != NtStatus.Success, bytes);
    }
}

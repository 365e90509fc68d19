using BfsCore.State;

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// One instance for all lives of a replica in a process: what it kept of an earlier one, it is told to forget.
/// </summary>
internal sealed class ReopenedService(IService inner) : IService
{
    private bool _isOpen;

    public void Open(StateRegion state)
    {
        inner.Open(state);
        if (_isOpen)
        {
            inner.StateReplaced();
        }
        _isOpen = true;
    }

    public void StateReplaced() => inner.StateReplaced();

    public long? SpaceUsed => inner.SpaceUsed;

    public bool HasChores => inner.HasChores;

    public bool HasChoresIn(in ExecutionContext context) => inner.HasChoresIn(context);

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => inner.IsReadOnly(operation);

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result) =>
        inner.Execute(context, operation, result);

    public int Refuse(ReadOnlySpan<byte> operation, Span<byte> result) => inner.Refuse(operation, result);
}

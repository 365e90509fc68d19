using BfsCore.State;

namespace BfsCore.Host;

/// <summary>
/// Reuses one service instance for all incarnations of a replica in a process, and has it invalidate its caches at each
/// restart.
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

    int IService.MaxOperationBytes => inner.MaxOperationBytes;

    bool IService.ReadsAreRepeatable => inner.ReadsAreRepeatable;

    void IService.Preload(ReadOnlySpan<byte> operation, int version) => inner.Preload(operation, version);

    public bool HasChores => inner.HasChores;

    public bool HasChoresIn(in ExecutionContext context) => inner.HasChoresIn(context);

    public ServiceUsage? UsageIn(in ExecutionContext context) => inner.UsageIn(context);

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => inner.IsReadOnly(operation);

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result) =>
        inner.Execute(context, operation, result);

    public int Refuse(ReadOnlySpan<byte> operation, Span<byte> result) => inner.Refuse(operation, result);
}

using BfsCore;
using BfsCore.State;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsSim.Services;

/// <summary>
/// Verifies the pages that a service names in its results: their digest must equal the result's. If all replicas agreed
/// on a wrong digest, no other checker would notice, since the read would just be retried in order.
/// </summary>
internal sealed class DigestedService(IService inner) : IService
{
    public void Open(StateRegion state) => inner.Open(state);

    public void StateReplaced() => inner.StateReplaced();

    public long? SpaceUsed => inner.SpaceUsed;

    int IService.MaxOperationBytes => inner.MaxOperationBytes;

    public bool HasChoresIn(in ExecutionContext context) => inner.HasChoresIn(context);

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => inner.IsReadOnly(operation);

    public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        int length = inner.Execute(context, operation, result);
        if (context.ResultPages is { } pages)
        {
            Digest digest = pages.Complete(result[..length], whole: false);
            pages.Complete(result[..length], whole: true);
            SimulationException.Require(digest == ContentDigest.Of(result[..length]),
                "the digests of pages that a result is said to consist of are not those of its content");
        }
        return length;
    }
}

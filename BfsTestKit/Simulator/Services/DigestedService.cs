using BfsCore;
using BfsCore.State;

namespace BfsSim.Services;

/// <summary>
/// Verifies the pages that a service names in its results: their digest must equal the result's. If all replicas agreed
/// on a wrong digest, no other checker would notice, since the read would just be retried in order.
/// </summary>
internal sealed class DigestedService(IService inner) : ServiceDecorator(inner)
{
    public override int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        int length = base.Execute(context, operation, result);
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

using BfsCore;
using BfsCore.State;
using BfsSim.Services;

namespace BfsSim.Combined;

/// <summary>
/// Wraps a service, and fills or clears a run of other pages with each ordered operation, so that a state transfer
/// takes many steps.
/// </summary>
internal sealed class BallastService(IService inner) : ServiceDecorator(inner)
{
    public const long SizeBytes = Pages * PagedState.PageBytes;

    private const int Pages = 640;
    private const int MaxRun = 96;

    private StateRegion _state = null!;

    public override void Open(StateRegion state)
    {
        _state = state;
        base.Open(state.Suffix(SizeBytes));
    }

    public override int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        if (!context.ReadOnly)
        {
            ChangeRun(++_state.Modify<ulong>(0));
        }
        return base.Execute(context, operation, result);
    }

    private void ChangeRun(ulong number)
    {
        var random = new SimRandom(number);
        int first = random.Between(1, Pages - 1), end = Math.Min(Pages, first + random.Between(1, MaxRun));
        bool clears = random.PerMille(300);
        for (long offset = first * PagedState.PageBytes; offset < end * PagedState.PageBytes;
            offset += PagedState.PageBytes)
        {
            if (clears)
            {
                _state.ClearPage(offset);
            }
            else
            {
                // Few contents, which the simulator hashes only once.
                _state.Modify<ulong>(offset) = 1 + (number % 7);
            }
        }
    }
}

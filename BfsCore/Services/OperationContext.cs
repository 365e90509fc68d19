using BfsCore.State;

namespace BfsCore;

/// <summary>
/// What an execution may depend on besides the state and the operation: <see cref="ExecutionContext"/>, under a name
/// that .NET has not given to something else.
/// </summary>
/// <param name="Client">Who asked; authenticated.</param>
/// <param name="TimeNanos">
/// Agreed time in nanoseconds since 1970: greater than at every earlier batch. In a read-only execution the time of the
/// last executed batch.
/// </param>
/// <param name="ReadOnly">The state must not change: <see cref="StateRegion.Modify(long, int)"/> asserts.</param>
/// <param name="ResultPages">Where to say which parts of the result are whole pages; null when nobody asks.</param>
/// <param name="Parts">Where to name the parts of the state that are read and changed; null when nobody asks.</param>
public readonly record struct OperationContext(ClientId Client, long TimeNanos, bool ReadOnly,
    ResultPages? ResultPages = null, TouchedParts? Parts = null)
{
    /// <inheritdoc cref="ExecutionContext.ClockNanos"/>
    public long ClockNanos
    {
        get => field == 0 ? TimeNanos : field;
        init;
    }

    /// <inheritdoc cref="ExecutionContext.ElapsedNanos"/>
    public long ElapsedNanos
    {
        get => field == 0 ? TimeNanos : field;
        init;
    }

    public static implicit operator OperationContext(in ExecutionContext context) =>
        new(context.Client, context.TimeNanos, context.ReadOnly, context.ResultPages, context.Parts)
        {
            ClockNanos = context.ClockNanos,
            ElapsedNanos = context.ElapsedNanos,
        };

    public static implicit operator ExecutionContext(in OperationContext context) =>
        new(context.Client, context.TimeNanos, context.ReadOnly, context.ResultPages, context.Parts)
        {
            ClockNanos = context.ClockNanos,
            ElapsedNanos = context.ElapsedNanos,
        };
}

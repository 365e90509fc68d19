using System.Diagnostics.CodeAnalysis;

namespace BfsSim;

/// <summary>Something that must never happen did: safety, liveness, bounds, or the simulation itself.</summary>
internal class SimulationException(string message, Exception? inner = null) : Exception(message, inner)
{
    public static void Require([DoesNotReturnIf(false)] bool condition, string message)
    {
        if (!condition)
        {
            throw new SimulationException(message);
        }
    }

    public static void Require([DoesNotReturnIf(false)] bool condition,
        [InterpolatedStringHandlerArgument(nameof(condition))] ref FailureText message) =>
        Require(condition, condition ? "" : message.ToString());
}

/// <summary>A liveness failure without a safety violation.</summary>
internal sealed class NoProgressException(string message) : SimulationException(message)
{
    public static new void Require(bool condition, string message)
    {
        if (!condition)
        {
            throw new NoProgressException(message);
        }
    }

    public static new void Require(bool condition,
        [InterpolatedStringHandlerArgument(nameof(condition))] ref FailureText message) =>
        Require(condition, condition ? "" : message.ToString());
}

/// <summary>The message of a check, formatted only if the check fails: some run at every step.</summary>
[InterpolatedStringHandler]
internal ref struct FailureText
{
    private DefaultInterpolatedStringHandler _text;

    public FailureText(int literalLength, int formattedCount, bool condition, out bool isNeeded)
    {
        isNeeded = !condition;
        _text = isNeeded ? new DefaultInterpolatedStringHandler(literalLength, formattedCount) : default;
    }

    public void AppendLiteral(string text) => _text.AppendLiteral(text);

    public void AppendFormatted<T>(T value, string? format = null) => _text.AppendFormatted(value, format);

    public override string ToString() => _text.ToString();
}

using System.Diagnostics.CodeAnalysis;

namespace BfsCore;

/// <summary>
/// A broken invariant: a bug in this program. Hostile input is dropped with a reason, and never causes it.
/// </summary>
public sealed class BfsAssertException : Exception
{
    public BfsAssertException() { }
    public BfsAssertException(string message) : base(message) { }
    public BfsAssertException(string message, Exception inner) : base(message, inner) { }
}

/// <summary>Assertions that are on in Release too.</summary>
internal static class BfsAssert
{
    public static void That([DoesNotReturnIf(false)] bool condition,
        [CallerArgumentExpression(nameof(condition))] string? expression = null)
    {
        if (!condition)
        {
            Fail(expression ?? "");
        }
    }

    [DoesNotReturn]
    public static void Fail(string expression) => throw new BfsAssertException("assertion failed: " + expression);
}

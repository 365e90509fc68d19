using System.Diagnostics.CodeAnalysis;

namespace BfsCore.Model;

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

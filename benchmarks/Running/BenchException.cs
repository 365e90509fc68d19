namespace BfsBench;

/// <summary>A benchmark cannot run. The message tells the user what to do.</summary>
public sealed class BenchException : Exception
{
    public BenchException() { }
    public BenchException(string message) : base(message) { }
    public BenchException(string message, Exception inner) : base(message, inner) { }

    /// <summary>1 for a failure, 2 for wrong usage.</summary>
    public int ExitCode { get; init; } = 1;
}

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

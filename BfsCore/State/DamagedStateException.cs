namespace BfsCore.State;

/// <summary>
/// A page of the state differs from what was saved, so the execution that needs it cannot continue. The replica fetches
/// the page from the others, and repeats the executions that may have depended on it.
/// </summary>
public sealed class DamagedStateException : IOException
{
    public DamagedStateException() { }
    public DamagedStateException(string message) : base(message) { }
    public DamagedStateException(string message, Exception inner) : base(message, inner) { }
}

namespace BfsCore.State;

/// <summary>The state could not be enlarged. It is intact, and keeps its capacity.</summary>
internal sealed class StateGrowthException : IOException
{
    public StateGrowthException(string message) : base(message) { }
    public StateGrowthException(string message, Exception inner) : base(message, inner) => HResult = inner.HResult;
}

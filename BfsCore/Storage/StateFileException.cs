namespace BfsCore.Hosting.Storage;

/// <summary>The state's files are unusable or could not be written; the message says what to do.</summary>
public sealed class StateFileException : IOException
{
    public StateFileException() { }
    public StateFileException(string message) : base(message) { }
    public StateFileException(string message, Exception inner) : base(message, inner) { }
}

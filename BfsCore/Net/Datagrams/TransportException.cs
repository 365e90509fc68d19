namespace BfsCore.Hosting.Net;

/// <summary>The transport cannot start: the message says what is wrong and what to do.</summary>
public sealed class TransportException : Exception
{
    public TransportException() { }
    public TransportException(string message) : base(message) { }
    public TransportException(string message, Exception inner) : base(message, inner) { }
}

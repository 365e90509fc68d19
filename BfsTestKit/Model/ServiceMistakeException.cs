namespace BfsTestKit;

/// <summary>The service is not fit to be replicated; the message says what is wrong, and how to see it again.</summary>
public sealed class ServiceMistakeException : Exception
{
    public ServiceMistakeException() { }
    public ServiceMistakeException(string message) : base(message) { }
    public ServiceMistakeException(string message, Exception inner) : base(message, inner) { }
}

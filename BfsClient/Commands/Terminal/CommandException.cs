namespace BfsClient.Commands.Terminal;

/// <summary>A command has failed; the message tells the user what to do.</summary>
internal sealed class CommandException : Exception
{
    public CommandException() { }
    public CommandException(string message) : base(message) { }
    public CommandException(string message, Exception inner) : base(message, inner) { }

    /// <summary>1: failure; 2: wrong usage.</summary>
    public int ExitCode { get; init; } = 1;
}

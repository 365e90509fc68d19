namespace BfsCore.Supervisor;

/// <summary>A recovery monitor cannot carry out a command; the message is for the operator.</summary>
internal sealed class MonitorException(string message) : Exception(message);

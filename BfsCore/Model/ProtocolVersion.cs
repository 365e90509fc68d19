namespace BfsCore;

/// <summary>
/// The version of the execution of operations and of the state's layout (docs/internals/membership.md, "Versions").
/// Replicas switch to a later one together, once all support it.
/// </summary>
public static class ProtocolVersion
{
    /// <summary>
    /// Only builds of the same generation talk to each other. A generation is named after the protocol version that it
    /// began with, which all its builds support. Releases before 1.3.0 send zero in its place.
    /// </summary>
    internal const int Generation = 10;

    /// <summary>The latest version that this build supports. It replays the logs of all earlier ones.</summary>
    public static int Latest => 10;
}

/// <summary>
/// The replicas have switched to a version that this build does not support, so it cannot continue. Its files are
/// intact, and a later build resumes from them.
/// </summary>
public sealed class UnknownVersionException : Exception
{
    public UnknownVersionException() { }
    public UnknownVersionException(string message) : base(message) { }
    public UnknownVersionException(string message, Exception inner) : base(message, inner) { }

    /// <param name="inForce">The version that the replicas use.</param>
    /// <param name="spoken">The latest version that this build supports.</param>
    public UnknownVersionException(long inForce, int spoken) : this($"the replicas use version {inForce} of the "
        + $"protocol, and this build speaks {spoken} at most: install a later one, and start this replica again")
    {
    }
}

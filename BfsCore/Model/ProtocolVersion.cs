namespace BfsCore;

/// <summary>
/// One version for the messages between replicas, the execution of operations and the layout of the state
/// (docs/internals/membership.md, "Versions"). Replicas switch to a later one together, once all support it.
/// </summary>
public static class ProtocolVersion
{
    /// <summary>The latest version that this build supports; it supports all earlier ones too.</summary>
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

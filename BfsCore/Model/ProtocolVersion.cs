namespace BfsCore;

/// <summary>
/// One number for what replicas say to each other, how they execute operations and what they keep as their state
/// (docs/protocol.md, "Versions"). Replicas go over to a later one together, when all speak it.
/// </summary>
public static class ProtocolVersion
{
    /// <summary>The latest version that this build speaks; it speaks all earlier ones too.</summary>
    public static int Latest => 8;
}

/// <summary>
/// The replicas have gone over to a version that this build does not speak: it cannot go on. What it has on disk is
/// whole, and a later build continues there.
/// </summary>
public sealed class UnknownVersionException : Exception
{
    public UnknownVersionException() { }
    public UnknownVersionException(string message) : base(message) { }
    public UnknownVersionException(string message, Exception inner) : base(message, inner) { }

    /// <param name="inForce">What the replicas use.</param>
    /// <param name="spoken">The latest one that this build speaks.</param>
    public UnknownVersionException(long inForce, int spoken) : this($"the replicas use version {inForce} of the "
        + $"protocol, and this build speaks {spoken} at most: install a later one, and start this replica again")
    {
    }
}

namespace BfsSim.Byzantine;

/// <summary>
/// How a faulty node treats its engine's outgoing messages, per destination: forward, alter, drop or duplicate them.
/// The engine itself is unmodified.
/// </summary>
internal interface ISendStrategy
{
    /// <summary>Whether messages from and to this node overtake all others.</summary>
    bool HasNoDelay => false;

    /// <param name="to">The destination's address.</param>
    /// <param name="message">Shared with other destinations: copy it to change it.</param>
    /// <param name="send">Sends a message to that destination; may be called any number of times.</param>
    void Send(int to, byte[] message, Action<byte[]> send) => send(message);
}

/// <summary>A strategy that also sees incoming messages, before the engine does.</summary>
internal interface IListener
{
    /// <param name="from">The sender's address.</param>
    /// <param name="message">Shared with the engine: not to be changed.</param>
    void Hear(int from, byte[] message);
}

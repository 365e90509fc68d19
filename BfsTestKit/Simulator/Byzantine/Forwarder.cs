namespace BfsSim.Byzantine;

/// <summary>
/// Is closer to everybody than they are to each other, and forwards what clients send: the other replicas get it from
/// here first.
/// </summary>
internal sealed class Forwarder(FaultyReplica self) : ISendStrategy, IListener
{
    public bool HasNoDelay => true;

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        // It says nothing itself, so a client needs the replies of all others.
    }

    public void Hear(int from, byte[] message)
    {
        if (from >= self.N)
        {
            self.SendToOthers(message);
        }
    }
}

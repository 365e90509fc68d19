namespace BfsSim.Byzantine;

/// <summary>
/// Has the lowest latency to every node and forwards clients' messages, so that the other replicas receive its copy
/// first.
/// </summary>
internal sealed class Forwarder(FaultyReplica self) : ISendStrategy, IListener
{
    public bool HasNoDelay => true;

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        // It sends nothing itself, so a client needs the replies of all others.
    }

    public void Hear(int from, byte[] message)
    {
        if (from >= self.N)
        {
            self.SendToOthers(message);
        }
    }
}

using BfsCore;
using BfsCore.Messages;

namespace BfsSim.Byzantine;

/// <summary>
/// Adds to another strategy of a client or a replica: bulk data, in a request, a relay or a batch, goes to some
/// replicas only, or with other content under its digest.
/// </summary>
internal sealed class BulkWithholder(FaultyNode self, ISendStrategy other) : ISendStrategy, IListener
{
    private readonly ulong _victims = self.Random.Choose(ulong.MaxValue, ~1UL, 1UL, self.Random.NextUInt64());
    private readonly int _alteredPerMille = self.Random.Choose(0, 0, 500);

    public bool HasNoDelay => other.HasNoDelay;

    public static bool HasBulk(byte[] message) => message.Length > Limits.MaxOperationBytes + 1024
        && FaultyReplica.TagOf(message) is MessageTag.Request or MessageTag.Relay or MessageTag.Batch;

    public void Send(int to, byte[] message, Action<byte[]> send)
    {
        if (!HasBulk(message) || (_victims >> to & 1) == 0)
        {
            other.Send(to, message, send);
            return;
        }
        self.Count(this);
        if (self.Random.PerMille(_alteredPerMille))
        {
            byte[] altered = [.. message];
            altered[message.Length / 2]++;
            send(altered);
        }
    }

    public void Hear(int from, byte[] message) => (other as IListener)?.Hear(from, message);
}

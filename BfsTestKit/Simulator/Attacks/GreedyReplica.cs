using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;

namespace BfsSim.Attacks;

/// <summary>
/// A faulty replica's flood of requests for batches, pages and key changes (§5.2, §5.3.2, §4.3.1). Call it every
/// millisecond; the replica's engine runs unchanged.
/// </summary>
/// <param name="engine">Whose keys it has.</param>
/// <param name="pages">That replica's memory.</param>
/// <param name="send">Sends past whatever else is done to its messages.</param>
/// <param name="newKeys">Tells all others new keys of it.</param>
internal sealed class GreedyReplica(Func<Replica> engine, Func<PagedState> pages, ClusterConfig config,
    Action<int, byte[]> send, Action newKeys)
{
    /// <summary>How often it chooses new keys.</summary>
    private const int KeysEveryMillis = 10;

    /// <summary>Requests per peer and millisecond, for batches and for pages.</summary>
    private const int RequestsEachMilli = 4;

    public void Act(long milli)
    {
        Replica self = engine();
        byte[] status = Status(self);
        for (int to = 0; to < config.N; to++)
        {
            if (to == self.Id.Value)
            {
                continue;
            }
            for (int i = 0; i < RequestsEachMilli; i++)
            {
                send(to, status);
            }
            for (int i = 0; i < RequestsEachMilli; i++)
            {
                send(to, Fetch(self, to, milli + i));
            }
        }
        if (milli % KeysEveryMillis == 0)
        {
            newKeys();
        }
    }

    /// <summary>Claims to have nothing above its stable checkpoint.</summary>
    private byte[] Status(Replica self)
    {
        byte[] buffer = new byte[StatusActive.SizeFor(config.LogSize, StatusActive.MaxMissing, config.Format)];
        var status = new StatusActive.Builder(buffer, config.LogSize, config.Format);
        int size = status.Finish(self.View, default, self.StableCheckpoint, self.Id);
        self.Keys.Authenticate(buffer.AsSpan(0, StatusActive.HeaderBytes),
            buffer.AsSpan(size - config.Format.AuthenticatorBytes, config.Format.AuthenticatorBytes));
        return buffer[..size];
    }

    /// <summary>The pages below one node of the tree, another one each time.</summary>
    private byte[] Fetch(Replica self, int to, long number)
    {
        int level = pages().Levels - 2;
        long index = number % pages().NodesAt(level);
        byte[] message = new byte[BfsCore.Messages.Fetch.TotalBytes];
        BfsCore.Messages.Fetch.Write(message, self.StableCheckpoint, level, index, ulong.MaxValue, self.Id);
        self.Keys.AuthenticateTo(new ReplicaId(to), message.AsSpan(0, BfsCore.Messages.Fetch.HeaderBytes),
            message.AsSpan(BfsCore.Messages.Fetch.HeaderBytes));
        return message;
    }
}

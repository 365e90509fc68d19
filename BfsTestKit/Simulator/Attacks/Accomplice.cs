using BfsCore.Messages;
using BfsCore.Model;

namespace BfsSim.Attacks;

/// <summary>A faulty client whose requests give a <see cref="StallingPrimary"/> its excuses.</summary>
internal sealed class Accomplice(AttackSite site, Cover cover) : ClientAttack(site)
{
    private const int SmallEveryMillis = 40, FullEveryMillis = 200, PacedEveryMillis = 200, QueuedEveryMillis = 50;

    private readonly byte[] _paced = site.Operations.WriteOf(FlowLimits.PacedBytes);

    /// <summary>The timestamp of each slot's signed request; zero if it has been answered.</summary>
    private readonly ulong[] _queued = new ulong[site.Config.SlotsPerClient];
    private ulong _timestamp;

    public override void Act(long milli)
    {
        if (cover == Cover.Throughput && milli % SmallEveryMillis == 0)
        {
            SendSmall(count: 1);
        }
        if (cover == Cover.FullBatches && milli % FullEveryMillis == 0)
        {
            SendSmall(Math.Min(Config.SlotsPerClient, Config.MaxBatchRequests));
        }
        if (cover is Cover.Backpressure or Cover.Queue && milli % PacedEveryMillis == 0)
        {
            SendToAll(Session.Request(0, ++_timestamp, _paced));
        }
        if (cover == Cover.Queue && milli % QueuedEveryMillis == 0)
        {
            QueueNext();
        }
    }

    public override void Hear(ReadOnlySpan<byte> message)
    {
        base.Hear(message);
        if (Reply.TryParse(message, Config.Format, out Reply reply) && reply.Slot < _queued.Length
            && reply.Timestamp == _queued[reply.Slot])
        {
            _queued[reply.Slot] = 0;
        }
    }

    private void SendSmall(int count)
    {
        for (int i = 0; i < count; i++)
        {
            _timestamp++;
            Send(Primary,
                Session.Request((int)(_timestamp % (ulong)Config.SlotsPerClient), _timestamp, Operations.Write));
        }
    }

    /// <summary>One at a time, so that the primary serves them in the order of the backups' queues.</summary>
    private void QueueNext()
    {
        int slot = Array.IndexOf(_queued, 0UL, startIndex: 1);
        if (slot > 0)
        {
            _queued[slot] = ++_timestamp;
            SendToAll(Session.SignedRequest(slot, _timestamp, _paced));
        }
    }
}

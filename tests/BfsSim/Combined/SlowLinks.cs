using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Channels;
using BfsCore.Net.Datagrams;
using BfsSim.Byzantine;
using BfsSim.Network;

namespace BfsSim.Combined;

/// <summary>
/// A model of the channels on limited links. Each node has an uplink and a downlink, which carry large messages one
/// after the other, and let small ones overtake. A lying replica reports whatever delays others most.
/// </summary>
/// <param name="lies">Whether a replica does.</param>
internal sealed class SlowLinks(int nodes, int replicas, EventQueue events, Tally tally, Func<int, bool> lies)
    : ILinkModel
{
    public const string QueuedName = "slow links: messages queued";

    /// <summary>What congestion control leaves in the queue of a full link.</summary>
    private const long QueueMicros = 60_000;

    /// <summary>A transport's send queue is bounded too.</summary>
    private const long MaxBacklogMicros = 3_000_000;

    private const int FastMegabits = 1_000;

    private readonly Link[] _up = [.. Enumerable.Range(0, nodes).Select(_ => new Link())];
    private readonly Link[] _down = [.. Enumerable.Range(0, nodes).Select(_ => new Link())];
    private readonly Dictionary<(int From, int To), Path> _paths = [];

    private long Now => events.NowMicros;

    /// <summary>Limits the links of random nodes at random times, until the faults end.</summary>
    public void Schedule(World world, SimRandom random)
    {
        for (int times = random.Between(2, 5); times > 0; times--)
        {
            ulong limited = random.Choose(ulong.MaxValue, (1UL << replicas) - 1, random.NextUInt64(),
                1UL << random.Below(_up.Length));
            Link[] links = [.. random.Choose(_up, _down, [.. _up, .. _down])
                .Where((_, i) => (limited >> (i % _up.Length) & 1) != 0)];
            int megabits = random.Choose(1, 1, 5, 50);
            long begin = random.Below(world.Options.HealMicros * 4 / 5);
            world.Events.After(begin, () => Limit(links, world.Network.Healed ? FastMegabits : megabits));
            world.Events.After(Math.Min(begin + random.Below(world.Options.HealMicros), world.Options.HealMicros),
                () => Limit(links, FastMegabits));
        }

        void Limit(Link[] links, int megabits)
        {
            world.Note($"{links.Length} links have {megabits} Mbit/s");
            Array.ForEach(links, link => link.Megabits = megabits);
        }
    }

    /// <summary>Limits both directions of one node.</summary>
    public void LimitNode(int node, int megabits) => _up[node].Megabits = _down[node].Megabits = megabits;

    public long? Transmit(int from, int to, byte[] message)
    {
        Path path = PathOf(from, to);
        MessageTag tag = FaultyReplica.TagOf(message);
        bool isLarge = message.Length > Bundle.MaxMessageBytes;
        long backlog = Math.Max(_up[from].BusyUntilMicros, _down[to].BusyUntilMicros) - Now;
        if (backlog > MaxBacklogMicros || (isLarge && from < replicas && IsQueueing(from, to)
            && RepairFilter.Covers(tag)
            && !path.Repairs.Admits(OutgoingPackets.NameOfLarge(message, tag), QueueMicros, Now)))
        {
            tally.Add("slow links: messages dropped or held back");
            return null;
        }
        long delay = Math.Max(_up[from].Send(message.Length, Now), _down[to].Send(message.Length, Now));
        if (!isLarge)
        {
            delay = Math.Min(delay, QueueMicros);
        }
        if (isLarge)
        {
            path.LargeUntilMicros = Math.Max(path.LargeUntilMicros, Now + delay);
            path.TransferMicros = Limits.MaxMessageBytes * 8L / MegabitsOf(from, to);
        }
        if (tag == MessageTag.Request && message.Length >= Request.HeaderBytes)
        {
            path.RequestsUntilMicros = Math.Max(path.RequestsUntilMicros, Now + delay);
            path.DeliveredMicros[Request.SlotOf(message)] = Now + delay;
        }
        tally.Add(QueuedName, delay >= QueueMicros ? 1 : 0);
        return delay;
    }

    public LinkState StateOf(int node, int replica)
    {
        if (node == replica)
        {
            return default;
        }
        if (lies(replica))
        {
            return new LinkState(BacklogBytes: 100_000, HasRequests: true, IsQueueing: true, IsReceiving: true,
                TransferMicros: 20_000_000);
        }
        (Path there, Path back) = (PathOf(node, replica), PathOf(replica, node));
        long backlogBytes = Math.Max(0, there.LargeUntilMicros - Now - QueueMicros) * MegabitsOf(node, replica) / 8;
        return new LinkState(backlogBytes, HasRequests: Now < there.RequestsUntilMicros, IsQueueing(node, replica),
            IsReceiving: Now < back.LargeUntilMicros, back.TransferMicros);
    }

    public long MicrosSinceDelivery(int client, int replica, int slot)
    {
        if (lies(replica))
        {
            return 0;
        }
        bool delivered = PathOf(client, replica).DeliveredMicros.TryGetValue(slot, out long micros);
        return delivered ? Math.Max(0, Now - micros) : long.MaxValue;
    }

    private int MegabitsOf(int from, int to) => Math.Min(_up[from].Megabits, _down[to].Megabits);

    private bool IsQueueing(int one, int other) => _up[one].IsQueueing(Now) || _down[one].IsQueueing(Now)
        || _up[other].IsQueueing(Now) || _down[other].IsQueueing(Now);

    private Path PathOf(int from, int to) =>
        _paths.TryGetValue((from, to), out Path? path) ? path : _paths[(from, to)] = new Path();

    private sealed class Link
    {
        private const long MinQueueMicros = 20_000;

        public int Megabits { get; set; } = FastMegabits;

        public long BusyUntilMicros { get; private set; }

        public bool IsQueueing(long nowMicros) => BusyUntilMicros - nowMicros >= MinQueueMicros;

        /// <returns>How long it takes until the last byte has passed.</returns>
        public long Send(int bytes, long nowMicros)
        {
            BusyUntilMicros = Math.Max(BusyUntilMicros, nowMicros) + (bytes * 8L / Megabits);
            return BusyUntilMicros - nowMicros;
        }
    }

    /// <summary>One direction of a channel.</summary>
    private sealed class Path
    {
        public RepairFilter Repairs { get; } = new();

        /// <summary>For each slot of a client.</summary>
        public Dictionary<int, long> DeliveredMicros { get; } = [];

        public long RequestsUntilMicros { get; set; }

        public long LargeUntilMicros { get; set; }

        public long TransferMicros { get; set; }
    }
}

using BfsCore.Model;
using BfsSim.Byzantine;
using BfsSim.Nodes;

namespace BfsSim.Network;

/// <summary>
/// The network of §2.1: it loses, duplicates, delays, reorders and corrupts messages as the seed says, and may cut
/// links, each direction on its own; once healed it does none of that.
/// </summary>
internal sealed class VirtualNetwork(SimOptions options, SimRandom random, EventQueue events)
{
    /// <summary>More messages in flight than this indicate an endless exchange.</summary>
    private const int MaxInFlight = 200_000;

    private const int HealedDelayMicros = 100;

    private readonly ISendStrategy?[] _strategies = new ISendStrategy?[options.Nodes];
    private readonly Func<int, SimNode>?[] _twins = new Func<int, SimNode>?[options.Replicas];
    private readonly int[] _cuts = new int[options.Nodes * options.Nodes];
    private readonly TrafficMeter _traffic = new(options.Replicas, events);

    /// <summary>Receives each message that a correct replica sends.</summary>
    public Action<int, byte[]>? Said { get; init; }

    /// <summary>Addresses: replicas come first, then clients.</summary>
    public int Nodes { get; } = options.Nodes;
    public bool Healed { get; private set; }
    public int InFlight { get; private set; }
    public long Sent { get; private set; }
    public long Lost { get; private set; }

    /// <summary>Null: links have no rate limit and no monitor. To be set before the nodes start.</summary>
    public ILinkModel? Links { get; set; }

    /// <summary>Whether a replica receives what is sent to a host. Null: hosts do not matter.</summary>
    public Func<int, string, bool>? IsAt { get; set; }

    /// <summary>From now on the network is perfect.</summary>
    public void Heal()
    {
        Healed = true;
        Array.Clear(_cuts);
    }

    /// <summary>The node at this address is faulty from now on; null makes it correct again.</summary>
    public void SetStrategy(int address, ISendStrategy? strategy) => _strategies[address] = strategy;

    /// <summary>Gives the replica at this address two copies.</summary>
    /// <param name="copyFor">Selects the copy that talks to a peer; null restores a single copy.</param>
    public void SetTwins(int address, Func<int, SimNode>? copyFor) => _twins[address] = copyFor;

    /// <summary>The process at an address that receives from a node; with twins, one of the two.</summary>
    public SimNode HeardBy(SimNode node, int from) =>
        node.Address < _twins.Length && _twins[node.Address] is { } twins ? twins(from) : node;

    /// <summary>A message reaches a node: a faulty one looks at it first.</summary>
    public void Hear(int from, int to, byte[] message) => (_strategies[to] as IListener)?.Hear(from, message);

    /// <summary>
    /// Nothing goes from one address to the other until as many calls of <see cref="Mend"/>, or until healed.
    /// </summary>
    public void Cut(int from, int to) => _cuts[(from * Nodes) + to]++;

    public void Mend(int from, int to)
    {
        ref int cuts = ref _cuts[(from * Nodes) + to];
        cuts = Math.Max(0, cuts - 1);
    }

    /// <summary>Cuts or mends the links that leave a group of nodes and, unless one-way, those that enter it.</summary>
    /// <param name="group">One bit for each address.</param>
    public void Part(ulong group, bool oneWay, Action<int, int> change)
    {
        for (int from = 0; from < Nodes; from++)
        {
            for (int to = 0; to < Nodes; to++)
            {
                bool inside = (group >> from & 1) != 0;
                if (inside != ((group >> to & 1) != 0) && (inside || !oneWay))
                {
                    change(from, to);
                }
            }
        }
    }

    /// <summary>Nothing goes to or from the address until as many calls of <see cref="Reconnect"/>.</summary>
    public void CutOff(int address)
    {
        for (int other = 0; other < Nodes; other++)
        {
            Cut(address, other);
            Cut(other, address);
        }
    }

    public void Reconnect(int address)
    {
        for (int other = 0; other < Nodes; other++)
        {
            Mend(address, other);
            Mend(other, address);
        }
    }

    public void Send(SimNode sender, int to, byte[] message)
    {
        int from = sender.Address;
        SimulationException.Require(message.Length is > 0 and <= BulkLimits.MaxMessageBytes,
            $"node {from} sent a message of {message.Length} bytes");
        if (from < _twins.Length && _twins[from] is { } twins && twins(to) != sender)
        {
            return;
        }
        if (_strategies[from] is { } strategy)
        {
            strategy.Send(to, message, changed => Carry(from, to, changed));
        }
        else
        {
            if (from < _twins.Length)
            {
                Said?.Invoke(from, message);
            }
            if (from < _twins.Length && to < _twins.Length)
            {
                _traffic.Add(from, to, message.Length);
            }
            Carry(from, to, message);
        }
    }

    /// <summary>Called when a message arrives: whether it still gets through.</summary>
    public bool Arrives(int from, int to)
    {
        InFlight--;
        return _cuts[(from * Nodes) + to] == 0;
    }

    /// <summary>Sends a message as it is, whatever the strategy of its sender.</summary>
    public void Carry(int from, int to, byte[] message)
    {
        Sent++;
        if (_cuts[(from * Nodes) + to] > 0 || (!Healed && random.PerMille(options.LossPerMille))
            || (Links is null ? 0 : Links.Transmit(from, to, message)) is not { } queuedMicros)
        {
            Lost++;
            return;
        }
        int copies = !Healed && random.PerMille(options.DuplicationPerMille) ? 2 : 1;
        for (int i = 0; i < copies; i++)
        {
            SimulationException.Require(++InFlight <= MaxInFlight, $"more than {MaxInFlight} messages in flight");
            bool isShortcut = _strategies[from] is { HasNoDelay: true } || _strategies[to] is { HasNoDelay: true };
            events.Deliver(queuedMicros + (isShortcut ? 1 : Delay()), from, to, MaybeCorrupt(message));
        }
    }

    /// <summary>The same to every replica but the sender.</summary>
    public void CarryToReplicas(int from, byte[] message)
    {
        foreach (int to in Enumerable.Range(0, options.Replicas).Where(to => to != from))
        {
            Carry(from, to, message);
        }
    }

    private long Delay()
    {
        if (Healed)
        {
            return HealedDelayMicros;
        }
        long delay = options.ShortestDelayMicros + random.Below(options.DelaySpreadMicros);
        return random.PerMille(options.StragglersPerMille) ? delay * 20 : delay;
    }

    private byte[] MaybeCorrupt(byte[] message)
    {
        if (Healed || !random.PerMille(options.CorruptionPerMille))
        {
            return message;
        }
        var corrupt = (byte[])message.Clone();
        corrupt[random.Below(corrupt.Length)] ^= (byte)(1 << random.Below(8));
        return corrupt;
    }
}

using BfsCore;
using BfsCore.Model.Configuration;
using BfsSim.Nodes;

namespace BfsSim.Network;

/// <summary>The engine's network port at one address: replicas come first, then clients.</summary>
/// <param name="members">Where the replicas are thought to be; null if it always finds them.</param>
internal sealed class NodePort(VirtualNetwork network, SimNode self, int replicas, ClusterConfig? members = null)
    : INetwork, ILinkMonitor
{
    private readonly string[]? _hosts = members?.Replicas.Select(replica => replica.Host).ToArray();
    private readonly Dictionary<int, int> _clientAddress = [];

    /// <summary>Size of the message that the engine is handling: an answer must not be larger (pitfall 2).</summary>
    public int HandlingBytes { get; set; }

    public bool MonitorsLinks => network.Links is not null;

    public bool CarriesBulk => true;

    public LinkState StateOf(ReplicaId replica) => network.Links!.StateOf(self.Address, replica.Value);

    public long MicrosSinceDelivery(ReplicaId replica, int slot) =>
        network.Links!.MicrosSinceDelivery(self.Address, replica.Value, slot);

    public static SourceAddress AddressOf(int node) => new((ulong)node + 1);

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) => Send(to.Value, message.ToArray());

    public void Move(ReplicaId replica, string host, int port) => _hosts?[replica.Value] = host;

    public void MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        byte[] copy = message.ToArray();
        for (int i = 0; i < replicas; i++)
        {
            if (i != self.Address)
            {
                Send(i, copy);
            }
        }
    }

    public void SendToClient(ClientId to, ReadOnlySpan<byte> message)
    {
        if (_clientAddress.TryGetValue(to.Value, out int address))
        {
            network.Send(self, address, message.ToArray());
        }
    }

    public void Answer(SourceAddress to, ReadOnlySpan<byte> message)
    {
        SimulationException.Require(message.Length <= HandlingBytes,
            $"node {self.Address} answered {HandlingBytes} bytes with {message.Length}");
        network.Send(self, (int)to.Value - 1, message.ToArray());
    }

    public void BindClient(ClientId client, SourceAddress address) =>
        _clientAddress[client.Value] = (int)address.Value - 1;

    private void Send(int replica, byte[] message)
    {
        if (_hosts is null || network.IsAt?.Invoke(replica, _hosts[replica]) != false)
        {
            network.Send(self, replica, message);
        }
    }
}

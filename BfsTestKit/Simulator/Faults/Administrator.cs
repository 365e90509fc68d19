using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsSim.Network;
using BfsSim.Nodes;

namespace BfsSim.Faults;

/// <summary>
/// Replaces compromised machines as the command does: it has the others agree on the change, and starts the blank
/// successor once f+1 of them confirm it.
/// </summary>
internal sealed class Administrator(ClusterConfig config, ReplicaNode[] replicas, EventQueue events,
    VirtualNetwork network)
{
    private const int AskAgainMicros = 100_000;

    private readonly List<MemberChange> _changes = [];

    /// <param name="started">Called when the new machine runs.</param>
    public void Replace(ReplicaNode node, Action started)
    {
        byte[] publicKey = new byte[PublicKeys.PointBytes];
        BitConverter.TryWriteBytes(publicKey.AsSpan(1), _changes.Count + 1);
        MemberChange change = AdministratorKey.Sign(new MemberChange
        {
            Number = _changes.Count + 1,
            Previous = _changes.Count == 0 ? default : _changes[^1].Digest,
            Principal = node.Address,
            Host = "another",
            Port = 1,
            PublicKey = publicKey,
        });
        _changes.Add(change);
        Insist(node, change, started);
    }

    private void Insist(ReplicaNode node, MemberChange change, Action started)
    {
        Digest wanted = change.Digest;
        if (replicas.Count(r => r != node && !r.Crashed
            && r.Replica.MembersInForce.Changes.Any(c => c.Digest == wanted)) >= config.WeakQuorum)
        {
            node.MoveTo(config.After(_changes), change.PublicKey);
            started();
            return;
        }
        byte[] message = new byte[MemberMessage.MaxBytes];
        int size = MemberMessage.Write(message, null, 0, default, change.Bytes.Span);
        network.CarryToReplicas(node.Address, message[..size]);
        events.After(AskAgainMicros, () => Insist(node, change, started));
    }
}

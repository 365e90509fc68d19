using BfsCore.Messages;
using BfsCore.Messages.Authentication;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.State;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>
/// For tests and demonstrations (bfs fault lie): falsifies a replica's outgoing messages, under its own keys. Only a
/// replica that was started for tests has it between its engine and its transport.
/// </summary>
internal sealed class LyingNetwork(INetwork network, ClusterConfig config, ILogger logger) : INetwork, ILinkMonitor
{
    /// <summary>The replica's, as soon as it exists.</summary>
    public ReplicaKeys? Keys { get; set; }

    public Lies Lies { get; set; }

    public bool MonitorsLinks => network is ILinkMonitor { MonitorsLinks: true };

    public bool CarriesBulk => network.CarriesBulk;

    public void AddTo(CallServer calls) => calls.On(Questions.Lie, (lies, _) =>
    {
        if (lies != Lies)
        {
            Lies = lies;
            logger.LogWarning("a test sets this replica's lies to: {Lies}", lies);
        }
        return true;
    });

    public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) =>
        network.SendToReplica(to, Lies == Lies.None ? message : Falsify(message));

    public void MulticastToReplicas(ReadOnlySpan<byte> message)
    {
        network.MulticastToReplicas(Lies == Lies.None ? message : Falsify(message));
        if (Tells(Lies.Forgeries) && MessageHeader.TagOf(message) is MessageTag.StatusActive or MessageTag.Commit)
        {
            network.MulticastToReplicas(Invert(message, ^config.Format.AuthenticatorBytes..));
        }
    }

    public void SendToClient(ClientId to, ReadOnlySpan<byte> message) =>
        network.SendToClient(to, Lies == Lies.None ? message : FalsifyReply(message));

    public void Answer(SourceAddress to, ReadOnlySpan<byte> message) => network.Answer(to, message);

    public void BindClient(ClientId client, SourceAddress address) => network.BindClient(client, address);

    public void UseSecret(int self, int peer, bool chosenHere, ulong counter, ReadOnlySpan<byte> secret) =>
        network.UseSecret(self, peer, chosenHere, counter, secret);

    public void ForgetSecrets(int peer) => network.ForgetSecrets(peer);

    public long RoundTripMicros(ReplicaId replica) => network.RoundTripMicros(replica);

    public void Move(ReplicaId replica, string host, int port) => network.Move(replica, host, port);

    public LinkState StateOf(ReplicaId replica) => ((ILinkMonitor)network).StateOf(replica);

    public long MicrosSinceDelivery(ReplicaId replica, int slot) =>
        ((ILinkMonitor)network).MicrosSinceDelivery(replica, slot);

    private static byte[] Invert(ReadOnlySpan<byte> message, Range range)
    {
        byte[] copy = message.ToArray();
        foreach (ref byte value in copy.AsSpan(range))
        {
            value = (byte)~value;
        }
        return copy;
    }

    private bool Tells(Lies lie) => (Lies & lie) != 0;

    private ReadOnlySpan<byte> Falsify(ReadOnlySpan<byte> message) => MessageHeader.TagOf(message) switch
    {
        MessageTag.Commit when Tells(Lies.Votes) => Authenticate(Invert(message, 24..56), Vote.HeaderBytes),
        MessageTag.Prepare when Tells(Lies.Votes) && config.Tolerates == FaultModel.Crashes =>
            Authenticate(Invert(message, 24..56), Vote.HeaderBytes),
        MessageTag.Checkpoint when Tells(Lies.Checkpoints) =>
            Authenticate(Invert(message, 16..48), Checkpoint.HeaderBytes),
        MessageTag.Data when Tells(Lies.Pages) => Invert(message, Data.HeaderBytes..),
        MessageTag.MetaData when Tells(Lies.Pages) => Invert(message, MetaData.HeaderBytes..),
        _ => message,
    };

    private byte[] Authenticate(byte[] message, int headerBytes)
    {
        Keys!.Authenticate(message.AsSpan(0, headerBytes), message.AsSpan(^config.Format.AuthenticatorBytes));
        return message;
    }

    private ReadOnlySpan<byte> FalsifyReply(ReadOnlySpan<byte> message)
    {
        if (!Tells(Lies.Replies | Lies.Results) || !Reply.TryParse(message, config.Format, out Reply reply)
            || (reply.Flags & (ReplyFlags.Stale | ReplyFlags.MustSign)) != 0)
        {
            return message;
        }
        int proofBytes = config.Format.ReplyProofBytes;
        byte[] lie = Invert(message, Reply.HeaderBytes..^proofBytes);
        if (Tells(Lies.Replies))
        {
            ContentDigest.Of(reply.Result.IsEmpty ? "a lie"u8 : lie.AsSpan(Reply.HeaderBytes..^proofBytes))
                .Write(lie.AsSpan(40));
            _ = Keys!.AuthenticateToClient(config.ClientIndex(reply.Client), lie.AsSpan(0, Reply.HeaderBytes),
                lie.AsSpan(^proofBytes));
        }
        return lie;
    }
}

using BfsCore.Messages;
using BfsCore.Net.Calls;
using BfsCore.Net.Channels;

namespace BfsCore.Membership;

/// <summary>
/// Carries a command's membership messages, in a <see cref="MemberEnvelope"/> if the cluster encrypts.
/// </summary>
internal sealed class MemberExchange(ClusterConfig config)
{
    private static readonly TimeSpan NoWait = TimeSpan.FromMilliseconds(1);

    private readonly bool _seals = Channels.AreUsed(config) && MemberEnvelope.IsWanted(config);

    /// <summary>Asks for a replica's last change, with its signature.</summary>
    public Task<T?> AskLastAsync<T>(ReplicaInfo replica, TimeSpan timeout, Func<ReadOnlySpan<byte>, ulong, T?> read)
        where T : class =>
        ExchangeAsync(replica, MemberQuery.SizeBytes, timeout, MemberQuery.WriteForSignature, read);

    /// <summary>Asks a replica for a change.</summary>
    /// <returns>The change or its stub; empty if the replica does not have it; null if it does not answer.</returns>
    public Task<byte[]?> AskAsync(ReplicaInfo replica, WantedChange wanted, TimeSpan timeout) =>
        ExchangeAsync(replica, wanted.QueryBytes, timeout, (message, _) => MemberQuery.WriteFor(message, wanted),
            (message, _) => MemberMessage.TryParse(message, out MemberMessage member) ? member.Change.ToArray() : null);

    /// <summary>Sends a change or a registration to all. One correct replica that gets it is enough.</summary>
    public Task SendAsync(ReadOnlyMemory<byte> change) => Task.WhenAll(config.Replicas.Select(replica =>
        ExchangeAsync<object>(replica, MemberMessage.HeaderBytes + change.Length + MessageHeader.TagBytes, NoWait,
            (message, _) => MemberMessage.Write(message, null, 0, default, change.Span), (_, _) => null)));

    private async Task<T?> ExchangeAsync<T>(ReplicaInfo replica, int messageBytes, TimeSpan timeout,
        Action<Span<byte>, ulong> write, Func<ReadOnlySpan<byte>, ulong, T?> read) where T : class
    {
        using MemberEnvelope? envelope = _seals ? new MemberEnvelope(config.EnvelopeSecret) : null;
        return await MonitorClient.ExchangeAsync<T>(replica, _seals ? MemberEnvelope.SizeBytes : messageBytes, timeout,
            Write, Read).ConfigureAwait(false);

        void Write(Span<byte> datagram, ulong nonce)
        {
            Span<byte> message = _seals ? stackalloc byte[messageBytes] : datagram;
            write(message, nonce);
            envelope?.Seal(datagram, message);
        }

        T? Read(ReadOnlySpan<byte> datagram, ulong nonce)
        {
            ReadOnlySpan<byte> message = datagram;
            return envelope?.TryOpen(datagram, out message) == false ? null : read(message, nonce);
        }
    }
}

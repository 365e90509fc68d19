using System.Collections.Concurrent;
using BfsCore.Hosting.Net;
using BfsCore.Messages;

namespace BfsCore.Hosting;

/// <summary>
/// Carries a command's membership messages: in a <see cref="MemberEnvelope"/>, and as plaintext only where the cluster
/// does not encrypt or a replica turns out to be of an earlier release.
/// </summary>
internal sealed class MemberExchange(ClusterConfig config)
{
    /// <summary>How long an envelope goes unanswered before the replica is also asked in plaintext.</summary>
    private static readonly TimeSpan PlainDelay = TimeSpan.FromMilliseconds(200);

    private static readonly TimeSpan NoWait = TimeSpan.FromMilliseconds(1);

    private readonly bool _seals = MemberEnvelope.IsWanted(config)
        && (config.Encryption == Encryption.Always || !config.Replicas.All(r => HostSyntax.IsLoopback(r.Host)));

    /// <summary>The replicas that have answered; true for those that have ever answered in an envelope.</summary>
    private readonly ConcurrentDictionary<ReplicaId, bool> _opensEnvelopes = [];

    /// <summary>Asks for a replica's last change. The query reveals nothing, so it may also go as plaintext.</summary>
    public async Task<T?> AskLastAsync<T>(ReplicaInfo replica, TimeSpan timeout,
        Func<ReadOnlySpan<byte>, ulong, T?> read) where T : class
    {
        Task<T?> first = ExchangeAsync(replica, _seals, MemberQuery.SizeBytes, timeout, MemberQuery.WriteForSignature,
            read);
        if (!_seals || await first.EndsWithinAsync(PlainDelay).ConfigureAwait(false))
        {
            return await first.ConfigureAwait(false);
        }
        Task<T?> plain = ExchangeAsync(replica, seals: false, MemberQuery.SizeBytes, timeout,
            MemberQuery.WriteForSignature, read);
        return await (await Task.WhenAny(first, plain).ConfigureAwait(false)).ConfigureAwait(false)
            ?? await first.ConfigureAwait(false) ?? await plain.ConfigureAwait(false);
    }

    /// <summary>
    /// Asks a replica for a change: in plaintext if it has only answered that way, otherwise as the cluster requires.
    /// </summary>
    /// <returns>The change or its stub; empty if the replica does not have it; null if it does not answer.</returns>
    public Task<byte[]?> AskAsync(ReplicaInfo replica, WantedChange wanted, TimeSpan timeout) =>
        ExchangeAsync(replica, !IsPlain(replica), wanted.QueryBytes, timeout,
            (message, _) => MemberQuery.WriteFor(message, wanted),
            (message, _) => MemberMessage.TryParse(message, out MemberMessage member) ? member.Change.ToArray() : null);

    /// <summary>Sends a change or a registration to all. One correct replica that can read it is enough.</summary>
    public Task SendAsync(ReadOnlyMemory<byte> change)
    {
        bool enoughOpen = _opensEnvelopes.Count(replica => replica.Value) >= config.WeakQuorum;
        return Task.WhenAll(config.Replicas.Select(replica => ExchangeAsync<object>(replica,
            enoughOpen || !IsPlain(replica), MemberMessage.HeaderBytes + change.Length + MessageHeader.TagBytes,
            NoWait, (message, _) => MemberMessage.Write(message, null, 0, default, change.Span),
            (_, _) => null)));
    }

    private bool IsPlain(ReplicaInfo replica) =>
        !_seals || (_opensEnvelopes.TryGetValue(replica.Id, out bool opens) && !opens);

    private async Task<T?> ExchangeAsync<T>(ReplicaInfo replica, bool seals, int messageBytes, TimeSpan timeout,
        Action<Span<byte>, ulong> write, Func<ReadOnlySpan<byte>, ulong, T?> read) where T : class
    {
        using MemberEnvelope? envelope = seals ? new MemberEnvelope(config.EnvelopeSecret) : null;
        return await MonitorClient.ExchangeAsync<T>(replica, seals ? MemberEnvelope.SizeBytes : messageBytes, timeout,
            Write, Read).ConfigureAwait(false);

        void Write(Span<byte> datagram, ulong nonce)
        {
            Span<byte> message = seals ? stackalloc byte[messageBytes] : datagram;
            write(message, nonce);
            envelope?.Seal(datagram, message);
        }

        T? Read(ReadOnlySpan<byte> datagram, ulong nonce)
        {
            ReadOnlySpan<byte> message = datagram;
            if (envelope?.TryOpen(datagram, out message) == false || !MemberMessage.TryParse(message, out _))
            {
                return null;
            }
            _opensEnvelopes.AddOrUpdate(replica.Id, seals, (_, opens) => opens || seals);
            return read(message, nonce);
        }
    }
}

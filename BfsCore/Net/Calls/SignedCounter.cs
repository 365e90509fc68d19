using BfsCore.Crypto;
using BfsCore.Messages;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Net.Calls;

/// <param name="Own">The counter of the asking client's last NEW-KEY.</param>
internal readonly record struct CounterQuery(ClientId Client, ulong Own);

/// <summary>
/// The counter of the last NEW-KEY that a replica has accepted from a client. It can end that client's session, so the
/// replica signs it: the key of a call would let one replica speak for another. Counters only grow, so an old signature
/// still gives a true lower bound. The signed statement has the header of <see cref="MonitorProtocol"/>, and then:
///
///     16 replica i32   20 client i32   24 counter u64
/// </summary>
internal sealed record SignedCounter(ulong Counter, byte[]? Signature)
{
    private const int StatementBytes = 32;
    private const ushort Statement = 19;

    /// <summary>The answer to a client that is not behind.</summary>
    public static SignedCounter None { get; } = new(0, null);

    /// <summary>The highest counter above <paramref name="own"/> that a correct replica has; 0 if none.</summary>
    public static async Task<ulong> FindLaterAsync(ClusterConfig config, ClientId client, ulong own, TimeSpan timeout)
    {
        ulong[] counters = await Task.WhenAll(config.Replicas.Select(async replica =>
            await Questions.KeyCounter.AskAsync(config, replica, timeout, new CounterQuery(client, own))
                .ConfigureAwait(false) is { } answer && answer.Counter > own && answer.IsSignedBy(replica, client)
                ? answer.Counter : 0)).ConfigureAwait(false);
        return counters.OrderDescending().ElementAt(config.Quorums.Lying);
    }

    public static SignedCounter Sign(ISigner signer, ReplicaId replica, ClientId client, ulong counter)
    {
        byte[] signature = new byte[NewKey.SignatureBytes];
        signer.Sign(StatementOf(replica, client, counter), signature);
        return new SignedCounter(counter, signature);
    }

    /// <summary>Whether these bytes are what a replica signs in an answer.</summary>
    public static bool IsStatementOf(ReadOnlySpan<byte> message, ReplicaId replica) =>
        MonitorProtocol.TryReadHeader(message, Statement, StatementBytes, out _) && U32(message, 16) == replica.Value;

    private static byte[] StatementOf(ReplicaId replica, ClientId client, ulong counter)
    {
        byte[] statement = new byte[StatementBytes];
        MonitorProtocol.WriteHeader(statement, Statement, StatementBytes, nonce: 0);
        U32(statement, 16, (uint)replica.Value);
        U32(statement, 20, (uint)client.Value);
        U64(statement, 24, counter);
        return statement;
    }

    private bool IsSignedBy(ReplicaInfo replica, ClientId client) => Signature is { Length: NewKey.SignatureBytes }
        && PublicKeys.Verify(replica.PublicKey.Span, StatementOf(replica.Id, client, Counter), Signature);
}

using BfsCore.Crypto;
using BfsCore.Messages;
using static BfsCore.Messages.MessageHeader;

namespace BfsCore.Hosting;

/// <summary>
/// Asks for the counter of the last NEW-KEY that a replica has accepted from a client. A client whose key was used
/// elsewhere shares no session key with the replica, so the answer is signed. Counters only grow: a replayed answer is
/// still a true lower bound. Query and answer have one size and start as <see cref="MonitorProtocol"/>'s messages do,
/// with kind 18 and 19 and no nonce. Replicas of earlier builds do not answer.
///
///     16 replica i32   20 client i32   24 counter u64 (in a query, the asker's)   32 signature of all before, or zeros
/// </summary>
internal static class KeyCounterProtocol
{
    public const int SizeBytes = StatementBytes + NewKey.SignatureBytes;

    private const int StatementBytes = 32;
    private const ushort Query = 18;
    private const ushort Answer = 19;

    /// <summary>The highest counter above <paramref name="own"/> that a correct replica has; 0 if none.</summary>
    public static async Task<ulong> FindLaterAsync(ClusterConfig config, ClientId client, ulong own, TimeSpan timeout)
    {
        ulong?[] counters = await Task.WhenAll(config.Replicas.Select(replica => MonitorClient.ExchangeAsync<ulong?>(
            replica, SizeBytes, timeout, (message, _) => Write(message, Query, replica.Id, client, own),
            (message, _) => ReadAnswer(message, replica, client) is var counter && counter > own ? counter : null)))
            .ConfigureAwait(false);
        return counters.OrderDescending().ElementAt(config.Quorums.Lying) ?? 0;
    }

    public static bool TryReadQuery(ReadOnlySpan<byte> message, out ClientId client, out ulong counter)
    {
        bool valid = MonitorProtocol.TryReadHeader(message, Query, SizeBytes, out _);
        (client, counter) = valid ? (new ClientId((int)(U32(message, 20) & int.MaxValue)), U64(message, 24)) : default;
        return valid;
    }

    public static byte[] SignAnswer(ISigner signer, ReplicaId replica, ClientId client, ulong counter)
    {
        byte[] message = new byte[SizeBytes];
        Write(message, Answer, replica, client, counter);
        signer.Sign(message.AsSpan(0, StatementBytes), message.AsSpan(StatementBytes));
        return message;
    }

    /// <summary>Whether these bytes are what a replica signs in an answer.</summary>
    public static bool IsStatementOf(ReadOnlySpan<byte> message, ReplicaId replica) => message.Length == StatementBytes
        && MonitorProtocol.IsMonitor(message) && U16(message, 2) == Answer && U32(message, 16) == replica.Value;

    /// <returns>0 unless it is that replica's signed answer about that client.</returns>
    private static ulong ReadAnswer(ReadOnlySpan<byte> message, ReplicaInfo replica, ClientId client) =>
        message.Length == SizeBytes && IsStatementOf(message[..StatementBytes], replica.Id)
        && U32(message, 20) == client.Value
        && PublicKeys.Verify(replica.PublicKey.Span, message[..StatementBytes], message[StatementBytes..])
            ? U64(message, 24) : 0;

    private static void Write(Span<byte> message, ushort kind, ReplicaId replica, ClientId client, ulong counter)
    {
        MonitorProtocol.Begin(message, kind, SizeBytes, nonce: 0);
        U32(message, 16, (uint)replica.Value);
        U32(message, 20, (uint)client.Value);
        U64(message, 24, counter);
    }
}

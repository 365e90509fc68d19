using System.Security.Cryptography;
using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsCore.Net.Calls;

/// <summary>
/// Encrypts and authenticates the datagrams of calls to one replica of one cluster. Every machine that has cluster.json
/// can derive this key, so it keeps out strangers but does not tell those machines apart.
///
///     0 header of <see cref="MonitorProtocol"/>   16 sealed contents   last 8 bytes: SipHash of the first 48
///
/// The SipHash makes a stranger's datagram cheap to refuse.
/// </summary>
internal sealed class CallKey
{
    public const int OverheadBytes = MonitorProtocol.HeaderBytes + CallCipher.OverheadBytes + MacKey.TagBytes;

    private const int HashedBytes = 48;

    private readonly CallCipher _cipher;
    private readonly MacKey _mac;

    public CallKey(ClusterConfig config, ReplicaId replica)
    {
        // The replicas' keys alone would not do: an observer can compute them from their signed NEW-KEY messages.
        byte[] secret = SHA256.HashData([.. "bfs call"u8, (byte)replica.Value, .. config.EnvelopeSecret,
            .. config.Founding.Replicas.SelectMany(founder => founder.PublicKey.ToArray())]);
        _mac = new MacKey(secret.AsSpan(..MacKey.KeyBytes));
        _cipher = new CallCipher(secret.AsSpan(MacKey.KeyBytes..), salt: default);
    }

    public byte[] Seal(ushort kind, ulong nonce, ReadOnlySpan<byte> contents)
    {
        byte[] datagram = new byte[OverheadBytes + contents.Length];
        MonitorProtocol.WriteHeader(datagram, kind, datagram.Length, nonce);
        _cipher.Seal(contents, datagram.AsSpan(..MonitorProtocol.HeaderBytes))
            .CopyTo(datagram, MonitorProtocol.HeaderBytes);
        _mac.Sign(datagram.AsSpan(..HashedBytes), datagram.AsSpan(^MacKey.TagBytes..));
        return datagram;
    }

    /// <summary>Accepts any bytes; null unless they were sealed with this key.</summary>
    public byte[]? Open(ReadOnlySpan<byte> datagram) =>
        datagram.Length >= OverheadBytes && _mac.Verify(datagram[..HashedBytes], datagram[^MacKey.TagBytes..])
            ? _cipher.Open(datagram[MonitorProtocol.HeaderBytes..^MacKey.TagBytes],
                datagram[..MonitorProtocol.HeaderBytes])
            : null;
}

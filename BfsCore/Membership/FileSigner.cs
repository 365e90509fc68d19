using System.Security.Cryptography;
using BfsCore.Crypto;
using BfsCore.Membership;

namespace BfsCore.Hosting;

/// <summary>An in-process signer whose key and counter are in files.</summary>
public sealed class FileSigner : ISigner, IDisposable
{
    private readonly KeySigner _signer;

    private FileSigner(ECParameters key, FileCounter counter) =>
        (_signer, Counter) = (new KeySigner(key, counter.Next), counter);

    internal FileCounter Counter { get; }

    /// <summary>A replica's signer. Creates the replica's directory if it is missing.</summary>
    /// <exception cref="ClusterFileException">The key or the counter cannot be used.</exception>
    public static FileSigner ForReplica(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
    {
        Directory.CreateDirectory(directory.Replica(id));
        ECParameters key = KeyFiles.Read(directory.ReplicaKey(id), config.Replicas[id.Value].PublicKey.Span);
        return new FileSigner(key, FileCounter.OfReplica(directory.SignerCounter(id)));
    }

    /// <summary>A client's signer. Creates the clients' directory if it is missing.</summary>
    /// <exception cref="ClusterFileException">The client is unknown or revoked, or its files are unusable.</exception>
    public static FileSigner ForClient(ClusterDirectory directory, ClusterConfig config, ClientId id)
    {
        ClientInfo client = config.FindClient(id)
            ?? throw new ClusterFileException($"{directory.ClusterFile}: there is no {id}; clients are "
                + $"{Limits.FirstClientId} to {Limits.FirstClientId + config.Clients.Count - 1}");
        if (client.IsRevoked)
        {
            throw new ClusterFileException($"{ClientKeyFiles.RevocationOf(id)}: ask for a new invitation");
        }
        Directory.CreateDirectory(directory.Clients);
        ECParameters key = KeyFiles.Read(ClientKeyFiles.PathOf(directory, client), client.PublicKey.Span);
        var counter = new FileCounter(directory.SignerCounter(id));
        counter.SkipToClock();
        return new FileSigner(key, counter);
    }

    public ulong NextCounter() => _signer.NextCounter();

    public void Sign(ReadOnlySpan<byte> message, Span<byte> signature) => _signer.Sign(message, signature);

    public bool TryAgree(ReadOnlySpan<byte> ephemeralPublicKey, Span<byte> sharedSecret) =>
        _signer.TryAgree(ephemeralPublicKey, sharedSecret);

    public void Dispose() => _signer.Dispose();
}

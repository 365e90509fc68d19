using System.Collections.Concurrent;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Platform;

namespace BfsCore.Host.Clients;

/// <summary>
/// One of the cluster's clients, with its key: no other process on this machine can use it meanwhile.
/// </summary>
internal sealed class ClientIdentity : IDisposable
{
    /// <summary>The clients that this process uses: the kernel's lock excludes only other processes.</summary>
    private static readonly ConcurrentDictionary<string, bool> s_taken = [];

    private readonly string _path;
    private readonly IDisposable? _lock;
    private readonly FileSigner _signer;

    private ClientIdentity(ClusterDirectory directory, ClusterConfig config, ClientId id, string path,
        IDisposable? taken)
    {
        (Id, _path, _lock) = (id, path, taken);
        _signer = FileSigner.ForClient(directory, config, id);
        Keys = new KeyExchange(config, _signer);
    }

    public ClientId Id { get; }

    public IKeyExchange Keys { get; }

    public FileCounter Counter => _signer.Counter;

    /// <summary>Takes a free client whose key is on this machine.</summary>
    /// <exception cref="ClusterFileException">There is none, or a key cannot be used.</exception>
    public static ClientIdentity Take(ClusterDirectory directory, ClusterConfig config)
    {
        Directory.CreateDirectory(directory.Clients);
        // In descending order, since mounts take the lowest ids.
        ClientId[] here = [.. ClientKeyFiles.Usable(directory, config).Select(client => client.Id).Reverse()];
        foreach (ClientId id in here)
        {
            if (TryTake(directory, config, id) is { } identity)
            {
                return identity;
            }
        }
        if (ClientKeyFiles.Revocation(directory, config) is { } revoked)
        {
            throw new ClusterFileException($"{directory.Keys}: {revoked}; ask them to admit this machine again");
        }
        throw new ClusterFileException(here.Length == 0
            ? $"{directory.Keys}: there is no client's key; copy one of keys/client-*.key from the machine where the "
                + "cluster was made"
            : $"{directory.Path}: all {here.Length} clients whose keys are here are in use; one ServiceClient serves "
                + "any number of callers, and each further process needs a key of its own (ClusterPlan.Clients)");
    }

    public void Dispose()
    {
        _signer.Dispose();
        Release(_path, _lock);
    }

    private static ClientIdentity? TryTake(ClusterDirectory directory, ClusterConfig config, ClientId id)
    {
        string path = directory.ClientLock(id);
        if (!s_taken.TryAdd(path, true))
        {
            return null;
        }
        IDisposable? taken = null;
        try
        {
            taken = ProcessLock.TryTake(path);
            if (taken is not null)
            {
                return new ClientIdentity(directory, config, id, path, taken);
            }
        }
        catch
        {
            Release(path, taken);
            throw;
        }
        Release(path, null);
        return null;
    }

    private static void Release(string path, IDisposable? taken)
    {
        taken?.Dispose();
        s_taken.TryRemove(path, out _);
    }
}

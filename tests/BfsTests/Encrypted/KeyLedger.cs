using BfsDrive.Encryption;

namespace BfsTests.Encrypted;

/// <summary>
/// Who should have the key of each encrypted directory, by the commands that have succeeded, and who may have kept
/// which key. Directories are named by their identities, and holders by their public keys in hexadecimal.
/// </summary>
internal sealed class KeyLedger
{
    private readonly HashSet<(string Directory, string Holder)> _entitled = [];
    private readonly Dictionary<string, RecoveryKey> _recoveryKeys = [];

    // A holder keeps every key that a keyring has ever given it, whatever state the drive returns to.
    private readonly HashSet<(string Directory, string Holder, string Key)> _known = [];

    /// <summary>What a new cluster that is founded on this moment's state begins with.</summary>
    public sealed record Moment((string, string)[] Entitled, KeyValuePair<string, RecoveryKey>[] RecoveryKeys);

    public static string Holder(ReadOnlySpan<byte> publicKey) => Convert.ToHexString(publicKey);

    public RecoveryKey RecoveryKeyOf(string directory) => _recoveryKeys[directory];

    public bool IsEntitled(string directory, byte[] publicKey) => _entitled.Contains((directory, Holder(publicKey)));

    public void Grant(string directory, byte[] publicKey) => _entitled.Add((directory, Holder(publicKey)));

    public void Revoke(string directory, byte[] publicKey) => _entitled.Remove((directory, Holder(publicKey)));

    /// <summary>Only these keys are still the cluster's.</summary>
    public void KeepClients(IEnumerable<byte[]> clients) =>
        _entitled.RemoveWhere(grant => !clients.Any(client => Holder(client) == grant.Holder));

    public void SetRecoveryKey(string directory, RecoveryKey key) => _recoveryKeys[directory] = key;

    public Moment Save() => new([.. _entitled], [.. _recoveryKeys]);

    /// <summary>The grants and recovery keys that were changed since are as before.</summary>
    public void ReturnTo(Moment moment)
    {
        _entitled.Clear();
        _entitled.UnionWith(moment.Entitled);
        Array.ForEach(moment.RecoveryKeys, key => _recoveryKeys[key.Key] = key.Value);
    }

    /// <summary>Notes what the live keyrings disclose, and checks that they have exactly the right grants.</summary>
    /// <param name="everyone">The keys of all clients, also of the former ones.</param>
    /// <param name="present">Those of the present ones.</param>
    public void Check(DriveAudit audit, IEnumerable<byte[]> everyone, IEnumerable<byte[]> present)
    {
        foreach ((string directory, (Keyring keyring, KeyChain keys)) in audit.Keyrings)
        {
            foreach (byte[] holder in everyone.Where(key => keyring.Grants(key))
                .Append(keyring.Layout.RecoveryPublicKey.ToArray()))
            {
                _known.UnionWith(Enumerable.Range(1, keys.Count)
                    .Select(number => (directory, Holder(holder), Convert.ToHexString(keys[number].Secret))));
            }
            Assert.All(present, client => Assert.Equal(IsEntitled(directory, client), keyring.Grants(client)));
        }
    }

    /// <summary>No holder that has lost its right knows this key.</summary>
    public void AssertFresh(DriveAudit audit, string directory, DirectoryKey key, string what)
    {
        string secret = Convert.ToHexString(key.Secret);
        string recovery = Holder(audit.Keyrings[directory].Keyring.Layout.RecoveryPublicKey);
        Assert.False(_known.Any(known => (known.Directory, known.Key) == (directory, secret) && known.Holder != recovery
            && !_entitled.Contains((directory, known.Holder))), $"a former holder of key {key.Number} can read {what}");
    }
}

using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsSim.Services;

/// <summary>All keys that the encrypted directories of a run can get, and the keyrings that add them in turn.</summary>
internal sealed class SharedKeys
{
    public const int Count = 4;

    private readonly List<Keyring> _keyrings = [];

    public SharedKeys(SimRandom random)
    {
        DirectoryKey[] keys = [.. Enumerable.Range(1, Count).Select(number => DirectoryKey.Generate(number, random))];
        using var recovery = RecoveryKey.Generate(random).CreatePair();
        _keyrings.Add(Keyring.Create(keys[0], recovery.PublicKey, []));
        for (int known = 1; known < Count; known++)
        {
            _keyrings.Add(_keyrings[^1].WithKey(new KeyChain(keys[..known]), keys[known], []));
        }
        Chain = new KeyChain(keys);
        RootMark = keys[0].RootMark(recovery.PublicKey);
    }

    public KeyChain Chain { get; }

    public EncryptionMark RootMark { get; }

    public ReadOnlySpan<byte> KeyringWith(int keys) => _keyrings[keys - 1].Bytes;

    /// <summary>Those of a SetKeyring, signed by the holder of the keyring before it.</summary>
    public byte[] ArgumentsFor(FileHandle root, int keys) =>
        _keyrings[keys - 1].ToArguments(root, RootMark, Chain[Math.Max(1, keys - 1)]);
}

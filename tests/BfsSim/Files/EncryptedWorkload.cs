using System.Text;
using BfsClient.Mount.Rpc;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsSim.Combined;
using BfsSim.Nodes;
using static BfsDrive.Protocol.EncryptedBlocks;

namespace BfsSim.Services;

/// <summary>An operation, and what its client does next with the result, if anything.</summary>
internal sealed record WorkStep(byte[] Operation, Func<byte[], WorkStep?> Then);

/// <summary>
/// What mounts send for an encrypted directory, with real ciphertext, and what the replicas must refuse there. The
/// plaintext of a conditional write begins with the version that it replaces, for the <see cref="EncryptionChecker"/>.
/// </summary>
/// <param name="plain">Sends operations without encryption, as a mount of an earlier release does.</param>
/// <param name="count">Told of each event of <see cref="Events"/>.</param>
internal sealed class EncryptedWorkload(SharedKeys keys, FileWorkload plain, SimRandom random, Action<string> count)
{
    public const string Written = "encrypted blocks written", LostRace = "races for encrypted blocks",
        NewKey = "new keys of encrypted directories", Refused = "operations refused without a key";

    public const int VersionBytes = 16;

    private const int Blocks = 3;

    private readonly List<FileAttributes> _known = [];

    public static IReadOnlyList<string> Events { get; } = [Written, LostRace, NewKey, Refused];

    public WorkStep Next()
    {
        if (Any(known => known.Encryption.IsRoot) is not { } root)
        {
            // Confined clients can reach it there.
            return InDirectory(FileHandle.Root, ConfinementChecker.Top,
                top => InDirectory(top, "secret", secret => SetKeyring(secret, keyCount: 1)));
        }
        FileAttributes directory = Any(known => FileTypes.IsDirectory(known)) ?? root;
        if (Any(known => !FileTypes.IsDirectory(known)) is not { } file)
        {
            return Create(directory);
        }
        return random.Below(16) switch
        {
            0 => Create(directory),
            1 => On(directory, EncryptedRequests.Mkdir(directory.Handle, NewName(directory), Salt()), Remember),
            2 => Rename(directory, root),
            3 => LinkOrUnlink(file, directory),
            4 => SetKeyring(root.Handle, random.Between(1, Math.Min(root.Encryption.Key + 1, SharedKeys.Count))),
            5 => On(directory, EncryptedRequests.Rekey(directory.Handle, root.Encryption.Key), Remember),
            6 => WriteWholeBlocks(file),
            7 => On(root, EncryptedRequests.GetGrants(root.Handle)),
            < 11 => Patch(file, (ulong)random.Below(Blocks), version: 0, flags: 0),
            _ => WithoutKey(),
        };
    }

    private static Errno StatusOf(byte[] result) => ChunkRequests.StatusOf(result);

    private FileAttributes? Any(Predicate<FileAttributes> wanted) =>
        _known.FindAll(wanted) is { Count: > 0 } found ? found[random.Below(found.Count)] : null;

    private ulong Salt() => (ulong)random.Below(1L << EncryptionMark.SaltBits);

    private byte[] PlainName() => [(byte)('a' + random.Below(3))];

    private byte[] NameIn(FileAttributes directory, int key) =>
        keys.Chain[key].EncryptName(directory.Encryption.Salt, PlainName());

    private byte[] NewName(FileAttributes directory) => NameIn(directory, directory.Encryption.Key);

    private byte[] OldName(FileAttributes directory) => NameIn(directory, random.Between(1, directory.Encryption.Key));

    /// <summary>Makes or finds a plain directory.</summary>
    private static WorkStep InDirectory(FileHandle parent, string name, Func<FileHandle, WorkStep> next)
    {
        return new(EncryptedRequests.Mkdir(parent, Encoding.ASCII.GetBytes(name), salt: 0), result =>
            StatusOf(result) == Errno.EEXIST ? new WorkStep(ChunkRequests.Lookup(parent, name), Found) : Found(result));

        WorkStep? Found(byte[] result) => StatusOf(result) == Errno.Ok ? next(ChunkRequests.FoundBy(result)) : null;
    }

    /// <summary>A refusal may mean that the file is gone, or has another key by now.</summary>
    private WorkStep On(FileAttributes file, byte[] operation, Func<byte[], WorkStep?>? succeeded = null) =>
        new(operation, result => StatusOf(result) == Errno.Ok ? succeeded?.Invoke(result) : Refresh(file.Handle));

    private WorkStep Refresh(FileHandle file) => new(EncryptedRequests.GetAttr(file), result =>
    {
        _known.RemoveAll(known => known.Handle == file && StatusOf(result) == Errno.ESTALE);
        return StatusOf(result) == Errno.Ok ? Remember(result) : null;
    });

    /// <param name="result">Has attributes after its status.</param>
    private WorkStep? Remember(byte[] result)
    {
        Remember(new WireReader(result.AsSpan(sizeof(int))).Attributes());
        return null;
    }

    private void Remember(FileAttributes file)
    {
        _known.RemoveAll(known => known.Handle == file.Handle);
        if (file.Encryption.Exists)
        {
            _known.Add(file);
            plain.Remember(file.Handle);
        }
    }

    /// <summary>Also sends keyrings that are out of date, as a revoked client would.</summary>
    private WorkStep SetKeyring(FileHandle root, int keyCount) =>
        SetKeyring(root, keyCount, keys.ArgumentsFor(root, keyCount), isSigned: true);

    private WorkStep SetKeyring(FileHandle root, int keyCount, byte[] arguments, bool isSigned) =>
        new(EncryptedRequests.SetKeyring(root, arguments), result =>
        {
            // Version 9 takes no signature.
            if (StatusOf(result) == Errno.EINVAL && isSigned)
            {
                return SetKeyring(root, keyCount, arguments[..^KeyringLayout.SignatureBytes], isSigned: false);
            }
            if (StatusOf(result) == Errno.Ok && keyCount > 1)
            {
                count(NewKey);
            }
            return Refresh(root);
        });

    private WorkStep Create(FileAttributes directory) =>
        On(directory, EncryptedRequests.Create(directory.Handle, NewName(directory), Salt()), result =>
        {
            FileAttributes file = new WireReader(result.AsSpan(sizeof(int) + sizeof(byte))).Attributes();
            Remember(file);
            return Patch(file, index: 0, version: 0, flags: 0);
        });

    /// <summary>Half of them cross the boundary of the encrypted directory.</summary>
    private WorkStep Rename(FileAttributes from, FileAttributes to) => On(from, random.Below(4) switch
    {
        0 => EncryptedRequests.Rename(from.Handle, OldName(from), FileHandle.Root, PlainName()),
        1 => EncryptedRequests.Rename(FileHandle.Root, PlainName(), from.Handle, NewName(from)),
        _ => EncryptedRequests.Rename(from.Handle, OldName(from), to.Handle, NewName(to)),
    });

    private WorkStep LinkOrUnlink(FileAttributes file, FileAttributes directory) => On(directory, random.PerMille(500)
        ? EncryptedRequests.Link(file.Handle, directory.Handle, NewName(directory))
        : EncryptedRequests.Unlink(directory.Handle, OldName(directory)));

    private WorkStep WriteWholeBlocks(FileAttributes file)
    {
        ulong index = (ulong)random.Below(Blocks);
        byte[] blocks = Encrypt(file, index, version: 0, random.Between(1, 2) * PlainBytes);
        return On(file, EncryptedRequests.Write(file.Handle, index, blocks));
    }

    /// <summary>Repeats a write that has lost a race with the block of the refusal, and may ask for a turn.</summary>
    private WorkStep Patch(FileAttributes file, ulong index, UInt128 version, byte flags)
    {
        bool truncates = random.PerMille(200);
        // A version begins with its block's length, and only a truncation shortens a block.
        int shortest = truncates ? VersionBytes : Math.Max(VersionBytes, (int)(ushort)version);
        int length = random.Choose(shortest, random.Between(shortest, PlainBytes), PlainBytes);
        byte[] block = Encrypt(file, index, version, length);
        return new(EncryptedRequests.WriteBlock(file.Handle, index, version, block, flags, truncates), result =>
        {
            if (StatusOf(result) == Errno.Ok)
            {
                count(Written);
                return null;
            }
            if (StatusOf(result) != Errno.ECHANGED)
            {
                return Refresh(file.Handle);
            }
            count(LostRace);
            // The size and the change time come first, and a byte after the index.
            var body = new WireReader(result.AsSpan(sizeof(int) + (2 * sizeof(ulong))));
            bool isThisBlock = body.U64() == index;
            body.U8();
            return isThisBlock ? Patch(file, index, VersionOf(body.ToEnd()), random.Choose<byte>(0, TurnFlag)) : null;
        });
    }

    private byte[] Encrypt(FileAttributes file, ulong index, UInt128 version, int length)
    {
        byte[] text = new byte[length], stored = new byte[StoredSize((ulong)length)];
        BitConverter.TryWriteBytes(text, version);
        using var cipher = new FileCipher(file.Encryption.Salt);
        cipher.Encrypt(keys.Chain[random.Between(1, SharedKeys.Count)], index, text, stored, random);
        return stored;
    }

    private WorkStep WithoutKey() => new(plain.Next().Operation, result =>
    {
        if (StatusOf(result) == Errno.ENOKEY)
        {
            count(Refused);
        }
        return null;
    });
}

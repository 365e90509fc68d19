using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore.Crypto;
using BfsCore.State;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsReplica.FileService.Diagnostics;
using BfsSim;
using BfsTests.Fuse;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>A drive in virtual time with the encrypted directory "private", and the mount that has made it.</summary>
internal sealed class EncryptedDrive : IDisposable
{
    public static readonly Credentials Root = new(0, 0, []);

    private readonly TestChunkStores _stores;
    private readonly int _seed;
    private int _mounts;

    /// <param name="layout">See <see cref="ChunkedDrive.Pages"/>.</param>
    /// <param name="isWhole">The drive's root is encrypted instead.</param>
    public EncryptedDrive(bool delegates = false, int layout = ChunkedDrive.Pages,
        long sizeBytes = TestDrive.SmallBytes, bool isWhole = false, int seed = 0,
        int? version = null, bool canLosePower = true)
    {
        _seed = seed;
        Drive = new(sizeBytes) { CanLosePower = canLosePower, CarriesBulk = true, DataFragments = layout };
        Drive.Version = version ?? Drive.Version;
        _stores = new TestChunkStores(Drive);
        Owner = Mount(delegates, options => options with { Pins = Pins });
        Top = isWhole ? FileHandle.Root : Owner.Mkdir(FileHandle.Root, "private");
        Assert.Equal(Errno.Ok, Owner.Enable(Top, Recovery));
    }

    public TestDrive Drive { get; }

    public KeyedMount Owner { get; }

    public FileHandle Top { get; }

    /// <summary>Those of the owner's machine.</summary>
    public MemoryPinStore Pins { get; } = new();

    public RecoveryKey Recovery { get; } = RecoveryKey.Generate(new SimRandom(1));

    /// <summary>A client that sends operations of its own; the third mount would be the same.</summary>
    public DriveClient Raw => Drive[2];

    /// <summary>The mount of the next client, which has no grant.</summary>
    public KeyedMount Mount(bool delegates = false, Func<MountStackOptions, MountStackOptions>? adjust = null)
    {
        SimRandom random = SimRandom.For(_seed, ++_mounts);
        KeySigner key = RecoveryKey.Generate(random).CreatePair();
        Drive.SetClient(_mounts - 1, key.PublicKey);
        return new KeyedMount(Drive, key.PublicKey, new TimedMount(Drive, delegates, adjust: (options, client) =>
        {
            ClientKey own = new(key.PublicKey, key);
            options = options with { Chunks = _stores.Connect(client.Id), Key = own, Entropy = random };
            return adjust?.Invoke(options) ?? options;
        }));
    }

    public KeyedMount MountWithGrant(bool delegates = false, Func<MountStackOptions, MountStackOptions>? adjust = null)
    {
        KeyedMount mount = Mount(delegates, adjust);
        Assert.Equal(Errno.Ok, Owner.Grant(Top, mount.PublicKey));
        // As a path's walk does.
        mount.List(Top);
        return mount;
    }

    /// <summary>Starts a new key for the owner and these mounts.</summary>
    public void RevokeAllBut(params KeyedMount[] kept)
    {
        KeyringLayout keyring = Owner.KeyringOf(Top).Layout;
        byte[][] all = [.. keyring.AllGrants.ToArray().Chunk(KeyringLayout.GrantBytes)
            .Select(grant => grant[..KeyringLayout.FingerprintBytes])];
        Assert.Equal(Errno.Ok, Owner.Rotate(Top, Array.FindAll(all, fingerprint =>
            !kept.Append(Owner).Any(mount => Keyring.FingerprintOf(mount.PublicKey).SequenceEqual(fingerprint)))));
    }

    public Errno Status(byte[] operation) => Ops.StatusOf(Raw.Execute(operation));

    public FileAttributes Stored(FileHandle file) => new WireReader(Raw.Succeed(Ops.GetAttr(file))).Attributes();

    public byte[] StoredBlock(FileHandle file, int index) => Raw.Succeed(Ops.Read(file, (ulong)index * 4096, 4096));

    /// <summary>What a client without the key, or a lying quorum, can put there.</summary>
    public void ReplaceBlock(FileHandle file, int index, byte[] block) => Raw.Succeed(
        Ops.On(FileOp.Write, file, [.. BitConverter.GetBytes(index * 4096L), EncryptedBlocks.WriteFlag, .. block]));

    /// <summary>Adds a plain file that takes all the space for content.</summary>
    public void Fill()
    {
        FileHandle filler = Raw.HandleFrom(Ops.Create(FileHandle.Root, "filler"));
        ulong size = 0;
        foreach (int bytes in (int[])[FileLimits.MaxTransferBytes, 4096])
        {
            while (Status(Ops.Write(filler, size, new byte[bytes])) == Errno.Ok)
            {
                size += (ulong)bytes;
            }
        }
    }

    public bool StateContains(string text)
    {
        StateRegion region = Drive.Region;
        byte[] wanted = Encoding.UTF8.GetBytes(text);
        for (long at = 0; at < region.SizeBytes; at += 4096)
        {
            if (region.Read(at, 4096).IndexOf(wanted) >= 0)
            {
                return true;
            }
        }
        return false;
    }

    /// <summary>The result of a restore that has run to its end.</summary>
    public Errno Restore(uint snapshot, string path = "", RestoreOptions options = default)
    {
        Raw.Succeed(Ops.Of(FileOp.RestoreSnapshot,
            [.. BitConverter.GetBytes(snapshot), .. Ops.Name(path), (byte)options]));
        Drive.DoChores();
        AssertConsistent();
        return SnapshotList.Read(new WireReader(Raw.Succeed(Ops.Of(FileOp.GetSnapshots, [0, 0])))).Restore.Error;
    }

    public void AssertConsistent() => Assert.Empty(ConsistencyCheck.Run(Drive.Service));

    public void Dispose() => Drive.Dispose();
}

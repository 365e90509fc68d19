using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Encrypted;

/// <summary>No nonce or key is used again. Everything would still decrypt, so no round trip shows it.</summary>
public sealed class FreshnessTests
{
    [Fact]
    public void Each_block_of_each_write_has_another_nonce()
    {
        const int Writes = 2, Blocks = 3, NonceAt = 4, NonceBytes = 12;
        SimRandom random = new(1);
        var key = DirectoryKey.Generate(1, random);
        using FileCipher cipher = new(1);
        byte[] plain = new byte[Blocks * EncryptedBlocks.PlainBytes];
        byte[] stored = new byte[Blocks * EncryptedBlocks.StoredBytes];
        HashSet<string> nonces = [];

        for (int write = 0; write < Writes; write++)
        {
            cipher.Encrypt(key, 0, plain, stored, random);
            nonces.UnionWith(stored.Chunk(EncryptedBlocks.StoredBytes)
                .Select(block => Convert.ToHexString(block, NonceAt, NonceBytes)));
        }

        Assert.Equal(Writes * Blocks, nonces.Count);
    }

    [Fact]
    public void A_revocation_starts_a_key_with_another_secret()
    {
        using EncryptedDrive drive = new();
        KeyedMount mount = drive.Owner;
        drive.MountWithGrant();

        drive.RevokeAllBut();

        EncryptionMark mark = drive.Stored(drive.Top).Encryption;
        KeyChain keys = mount.Ok(mount.Files.Keyrings.DescribeAsync(EncryptedDrive.Root, drive.Top, call: null))
            .Keyring!.Open(mark, drive.Recovery)!;
        Assert.NotEqual(Convert.ToHexString(keys[1].Secret), Convert.ToHexString(keys[2].Secret));
    }

    [Fact]
    public void A_restore_brings_no_earlier_key_back_into_use()
    {
        using EncryptedDrive drive = new();
        drive.MountWithGrant();
        uint snapshot = drive.Drive.TakeSnapshot("s", client: 2);
        drive.RevokeAllBut();

        Assert.Equal(Errno.Ok, drive.Restore(snapshot));

        Assert.Equal(2, drive.Stored(drive.Top).Encryption.Key);
    }
}

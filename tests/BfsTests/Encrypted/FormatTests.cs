using System.Security.Cryptography;
using System.Text;
using BfsCore.Crypto;
using BfsDrive.Encryption;
using BfsDrive.Protocol;
using BfsSim;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Encrypted;

/// <summary>
/// The format of docs/internals/encryption.md, whose test vectors another implementation has computed.
/// </summary>
public sealed class FormatTests
{
    private const ulong Salt = 0x01020304050607;

    private readonly DirectoryKey _first = new(1, [.. Enumerable.Range(0, 32).Select(i => (byte)i)]);
    private readonly RecoveryKey _recovery = new([.. Enumerable.Range(32, 32).Select(i => (byte)i)]);
    private readonly SimRandom _random = new(1);

    private KeyChain Keys => new([_first]);

    [Fact]
    public void The_test_vectors_of_the_manual_are_reproduced()
    {
        using FileCipher cipher = new(Salt);
        using KeySigner pair = _recovery.CreatePair();
        byte[] block = new byte[37];
        cipher.Encrypt(_first, 2, "hello"u8, block, new Constant());
        string[] results =
        [
            Convert.ToHexStringLower(_first.RootMark(pair.PublicKey).Identity()),
            Encoding.ASCII.GetString(_first.EncryptName(Salt, "hello.txt"u8)),
            Convert.ToHexStringLower(block),
            Encoding.ASCII.GetString(cipher.EncryptLink(_first, "../a"u8, new Constant())),
            Encoding.ASCII.GetString(_first.AttributeName(Salt, "user.a"u8)),
            Convert.ToHexStringLower(cipher.EncryptAttribute(_first, "user.a"u8, "b"u8, new Constant())),
            _recovery.ToText(),
            Convert.ToHexStringLower(SHA256.HashData(Keyring.Create(_first, pair.PublicKey, []).Bytes)),
        ];

        Assert.Equal(File.ReadLines(Path.Combine(Repository.Root, "docs/internals/encryption.md"))
            .SkipWhile(line => line != "### Test vectors").SkipWhile(line => !line.StartsWith("|-")).Skip(1)
            .TakeWhile(line => line.Length > 0).Select(line => line.Split('`')[^2]), results);
    }

    [Fact]
    public void A_block_decrypts_only_unchanged_and_in_its_place()
    {
        using FileCipher cipher = new(Salt), other = new(Salt + 1);
        byte[] block = new byte[200], plain = new byte[200];
        cipher.Encrypt(_first, 5, new byte[100], block, _random);

        Assert.True(cipher.TryDecrypt(Keys, 5, block, plain));
        Assert.False(cipher.TryDecrypt(Keys, 6, block, plain));
        Assert.False(other.TryDecrypt(Keys, 5, block, plain));
        Assert.False(cipher.TryDecrypt(Keys, 5, block.AsSpan(0, 131), plain));
        Assert.All(Flipped(block), altered => Assert.False(cipher.TryDecrypt(Keys, 5, altered, plain)));
    }

    [Fact]
    public void Names_of_every_length_return_and_cannot_be_altered_or_moved()
    {
        for (int length = 1; length <= FileLimits.MaxNameBytes; length++)
        {
            byte[] name = [.. Enumerable.Repeat((byte)0xfe, length)], stored = _first.EncryptName(Salt, name);
            Assert.Equal(1, StoredName.KeyOf(stored));
            Assert.Equal(name, _first.DecryptName(Salt, stored));
            Assert.Null(_first.DecryptName(Salt + 1, stored));
        }
        Assert.All(Flipped(_first.EncryptName(Salt, new byte[40].Select(_ => (byte)'a').ToArray())),
            altered => Assert.Null(_first.DecryptName(Salt, altered)));
    }

    [Theory]
    [InlineData("..")]
    [InlineData("a/b")]
    [InlineData("a\0b")]
    public void A_holder_of_the_key_cannot_make_a_name_that_leaves_its_directory(string name) =>
        Assert.Null(_first.DecryptName(Salt, _first.EncryptName(Salt, Encoding.ASCII.GetBytes(name))));

    [Fact]
    public void A_keyring_opens_only_for_its_clients_unchanged_and_at_its_own_root()
    {
        using KeySigner recovery = _recovery.CreatePair(), kept = NewClient(), revoked = NewClient();
        EncryptionMark root = _first.RootMark(recovery.PublicKey);
        var second = DirectoryKey.Generate(2, _random);
        Keyring keyring = Keyring.Create(_first, recovery.PublicKey, [kept.PublicKey]).WithGrant(Keys,
            revoked.PublicKey)
            .WithKey(Keys, second, [kept.PublicKey]);

        Assert.Equal(_first.Secret, keyring.Open(root, kept.PublicKey, kept)![1].Secret);
        Assert.Equal(second.Secret, keyring.Open(root, _recovery)!.Newest.Secret);
        Assert.Null(keyring.Open(root, revoked.PublicKey, revoked));
        Assert.Null(keyring.Open(root, RecoveryKey.Generate(_random)));
        Assert.Null(Keyring.Create(DirectoryKey.Generate(1, _random), recovery.PublicKey, [kept.PublicKey])
            .Open(root, kept.PublicKey, kept));
        // The revoked client knows key 1, but can neither name its own recovery key nor continue the chain.
        Assert.Null(Keyring.Create(_first, revoked.PublicKey, [kept.PublicKey]).Open(root, kept.PublicKey, kept));
        Assert.Null(keyring.WithKey(Keys, DirectoryKey.Generate(3, _random), [kept.PublicKey])
            .Open(root, kept.PublicKey, kept));
        Assert.All(Flipped(keyring.Bytes.ToArray()).Where((_, bit) => bit % 61 == 0),
            altered => Assert.Null(Keyring.Parse(altered)?.Open(root, kept.PublicKey, kept)));
    }

    [Fact]
    public void A_recovery_key_survives_retyping_but_no_typing_error()
    {
        string text = _recovery.ToText();
        Assert.Equal(_recovery.Secret,
            RecoveryKey.Parse($" {text.Replace('-', ' ').Replace('O', '0').ToLowerInvariant()}\r", out _)!.Secret);
        Assert.Null(RecoveryKey.Parse("A" + text[1..], out string mistyped));
        Assert.Null(RecoveryKey.Parse(text[1..], out string cut));
        Assert.Equal((true, true), (mistyped.Contains("mistyped"), cut.Contains("not a recovery key")));
    }

    [Fact]
    public void Attributes_carry_a_mark_and_look_immutable_to_earlier_releases()
    {
        EncryptionMark mark = new(uint.MaxValue, (1UL << 56) - 3, FirstKey: 2, Key: 57, IsRoot: true);
        FileAttributes file = new() { Mode = ModeBits.Regular, SizeBytes = 4096 + 33, Encryption = mark, Tree = 9 };
        file.Flags = AttributeFlags.HasChunks;

        Assert.Equal((mark, AttributeFlags.HasChunks, (ushort)9), (file.Encryption, file.Flags, file.Tree));
        Assert.True(((AttributeFlags)file.Reserved0).HasFlag(AttributeFlags.IsImmutable));
        file.Flags = AttributeFlags.IsImmutable;
        FileAttributes plain = file.AsPlaintext();
        Assert.Equal((4065UL, (uint)AttributeFlags.IsImmutable, 9UL, 0u),
            (plain.SizeBytes, plain.Reserved0, plain.Reserved1, plain.Rdev));
    }

    private static IEnumerable<byte[]> Flipped(byte[] bytes) => Enumerable.Range(0, 8 * bytes.Length).Select(bit =>
    {
        byte[] altered = [.. bytes];
        altered[bit / 8] ^= (byte)(1 << (bit % 8));
        return altered;
    });

    private KeySigner NewClient() => RecoveryKey.Generate(_random).CreatePair();

    private sealed class Constant : BfsCore.IEntropy
    {
        public void Fill(Span<byte> bytes) => bytes.Fill(0xa5);
    }
}

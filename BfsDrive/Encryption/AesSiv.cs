using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Model;
using Org.BouncyCastle.Crypto;
using Org.BouncyCastle.Crypto.Macs;
using Org.BouncyCastle.Crypto.Modes;
using Org.BouncyCastle.Crypto.Parameters;

namespace BfsDrive.Encryption;

/// <summary>
/// Deterministic authenticated encryption: BouncyCastle's CMAC and CTR, combined as in RFC 5297. It takes one
/// associated string, and plaintexts of whole AES blocks. For one thread.
/// </summary>
internal sealed class AesSiv
{
    public const int KeyBytes = 64;
    public const int TagBytes = 16;

    private const int BlockBytes = 16;

    private readonly CMac _mac = new(AesUtilities.CreateEngine());
    private readonly SicBlockCipher _counter = new(AesUtilities.CreateEngine());
    private readonly UInt128 _start;

    public AesSiv(ReadOnlySpan<byte> key)
    {
        _mac.Init(new KeyParameter(key[..(KeyBytes / 2)]));
        _counter.Init(true, new ParametersWithIV(new KeyParameter(key[(KeyBytes / 2)..]), new byte[BlockBytes]));
        UInt128 ofZeros = MacOf(new byte[BlockBytes]);
        // Doubling in GF(2^128), without a branch on the secret bit.
        _start = (ofZeros << 1) ^ ((ofZeros >> 127) * 0x87);
    }

    /// <param name="output">Gets the tag, and then the ciphertext.</param>
    public void Encrypt(ReadOnlySpan<byte> associated, ReadOnlySpan<byte> plain, Span<byte> output)
    {
        ComputeTag(associated, plain, output[..TagBytes]);
        Transform(output[..TagBytes], plain, output[TagBytes..]);
    }

    public bool TryDecrypt(ReadOnlySpan<byte> associated, ReadOnlySpan<byte> input, Span<byte> plain)
    {
        Transform(input[..TagBytes], input[TagBytes..], plain);
        Span<byte> tag = stackalloc byte[TagBytes];
        ComputeTag(associated, plain, tag);
        if (CryptographicOperations.FixedTimeEquals(tag, input[..TagBytes]))
        {
            return true;
        }
        plain.Clear();
        return false;
    }

    /// <summary>S2V of the RFC.</summary>
    private void ComputeTag(ReadOnlySpan<byte> associated, ReadOnlySpan<byte> plain, Span<byte> tag)
    {
        BfsAssert.That(plain.Length > 0 && plain.Length % BlockBytes == 0);
        UInt128 mask = _start ^ MacOf(associated);
        Span<byte> last = stackalloc byte[BlockBytes];
        BinaryPrimitives.WriteUInt128BigEndian(last,
            BinaryPrimitives.ReadUInt128BigEndian(plain[^BlockBytes..]) ^ mask);
        _mac.BlockUpdate(plain[..^BlockBytes]);
        _mac.BlockUpdate(last);
        _mac.DoFinal(tag);
    }

    private UInt128 MacOf(ReadOnlySpan<byte> text)
    {
        Span<byte> result = stackalloc byte[BlockBytes];
        _mac.BlockUpdate(text);
        _mac.DoFinal(result);
        return BinaryPrimitives.ReadUInt128BigEndian(result);
    }

    private void Transform(ReadOnlySpan<byte> tag, ReadOnlySpan<byte> input, Span<byte> output)
    {
        Span<byte> counter = stackalloc byte[BlockBytes];
        tag.CopyTo(counter);
        counter[8] &= 0x7f;
        counter[12] &= 0x7f;
        _counter.Init(true, new ParametersWithIV(null, counter));
        for (int at = 0; at < input.Length; at += BlockBytes)
        {
            _counter.ProcessBlock(input[at..], output[at..]);
        }
    }
}

using System.Text;

namespace BfsCore.Crypto;

/// <summary>Base32 of RFC 4648, in upper case and without padding.</summary>
internal static class Base32
{
    private const string Alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    private const int BitsPerDigit = 5;

    public static string Encode(ReadOnlySpan<byte> bytes)
    {
        StringBuilder text = new();
        int pending = 0, bits = 0;
        foreach (byte next in bytes)
        {
            pending = ((pending << 8) | next) & 0xffff;
            bits += 8;
            while (bits >= BitsPerDigit)
            {
                bits -= BitsPerDigit;
                text.Append(Alphabet[(pending >> bits) & 31]);
            }
        }
        if (bits > 0)
        {
            text.Append(Alphabet[(pending << (BitsPerDigit - bits)) & 31]);
        }
        return text.ToString();
    }

    /// <summary>Decodes up to the first character that is not in the alphabet.</summary>
    public static byte[] Decode(string text)
    {
        List<byte> bytes = [];
        int pending = 0, bits = 0;
        foreach (int digit in text.Select(c => Alphabet.IndexOf(c, StringComparison.Ordinal)).TakeWhile(i => i >= 0))
        {
            pending = ((pending << BitsPerDigit) | digit) & 0xffff;
            bits += BitsPerDigit;
            if (bits >= 8)
            {
                bits -= 8;
                bytes.Add((byte)(pending >> bits));
            }
        }
        return [.. bytes];
    }
}

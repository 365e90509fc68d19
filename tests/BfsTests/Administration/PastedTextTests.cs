using BfsClient.Commands.Members;
using BfsClient.Commands.Terminal;
using BfsCore.Crypto;
using BfsCore.Model.Configuration;

namespace BfsTests.Administration;

/// <summary>Keys, proposals and lists of administrators survive mail and chat, and damage is noticed.</summary>
public class PastedTextTests
{
    private const string Prefix = "bfs-test-";

    public static byte[] NewPublicKey()
    {
        using var key = P256.NewSigner();
        return PublicKeys.ToPoint(key.ExportParameters(false).Q);
    }

    [Fact]
    public void Text_is_read_however_it_was_wrapped_quoted_or_surrounded()
    {
        for (int length = 0; length < 12; length++)
        {
            byte[] bytes = [.. Enumerable.Range(250, length).Select(i => (byte)i)];
            string text = PastedText.Encode(Prefix, bytes);
            string wrapped = string.Join("\r\n> ", text.Chunk(7).Select(part => new string(part)));
            Assert.All([text, text.ToUpperInvariant(), $"\"{text}\".", $"please run bfs sign {wrapped}\nthanks",
                $"{text}\nas I said:\n{wrapped}"], pasted => Assert.Equal(bytes, Decode(pasted)));
        }
    }

    [Fact]
    public void No_cut_or_mistyped_letter_yields_other_bytes()
    {
        // 40 bytes with length and checksum: the last letter has no unused bits.
        string text = PastedText.Encode(Prefix, new byte[34]);
        for (int i = Prefix.Length; i < text.Length; i++)
        {
            Assert.Contains("cut off", Refusal(() => Decode(text[..i])), StringComparison.Ordinal);
            Assert.Contains("mistyped",
                Refusal(() => Decode($"{text[..i]}{(text[i] == 'b' ? 'c' : 'b')}{text[(i + 1)..]}")),
                StringComparison.Ordinal);
        }
        Assert.Contains("starts with bfs-test-", Refusal(() => Decode("hello")), StringComparison.Ordinal);
        Assert.Contains("2 different", Refusal(() => Decode(text + PastedText.Encode(Prefix, [1]))),
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_public_key_is_a_point_on_the_curve()
    {
        byte[] key = NewPublicKey();
        Assert.Equal(key, PublicKeyText.Parse(PublicKeyText.Of(key)));
        Assert.Equal(key, PublicKeyText.Parse($"\"{Convert.ToBase64String(key)}\","));
        key[^1] ^= 1;
        Assert.Contains("no P-256 key", Refusal(() => PublicKeyText.Parse(PublicKeyText.Of(key))),
            StringComparison.Ordinal);
        Assert.Contains("must stay on its machine", Refusal(() => PublicKeyText.Parse("-----BEGIN PRIVATE KEY-----")),
            StringComparison.Ordinal);
    }

    [Fact]
    public void Administrators_are_listed_with_a_key_or_by_name_alone()
    {
        byte[] anna = NewPublicKey(), ben = NewPublicKey(), cleo = NewPublicKey();
        var present = new Administrators([new Administrator("ben", ben)], 1);
        string text = PublicKeyText.Of(anna);
        List<Administrator> parsed = AdministratorList.Parse(
            [$"anna = {text[..40]}\n", text[40..], "Ben,", $"cleo={Convert.ToBase64String(cleo)}"], present);
        Assert.Equal(["anna", "ben", "cleo"], parsed.Select(a => a.Name));
        Assert.Equal([anna, ben, cleo], parsed.Select(a => a.PublicKey.ToArray()));

        Assert.Contains("NAME=KEY", Refusal(() => AdministratorList.Parse([text], present)), StringComparison.Ordinal);
        Assert.Contains("dora is no administrator", Refusal(() => AdministratorList.Parse(["dora"], present)),
            StringComparison.Ordinal);
        Assert.Contains("named twice", Refusal(() => AdministratorList.Parse(["ben", $"Ben={text}"], present)),
            StringComparison.Ordinal);
        Assert.StartsWith("anna: ", Refusal(() => AdministratorList.Parse([$"anna={text[..^3]}", "ben"], present)),
            StringComparison.Ordinal);
    }

    private static byte[] Decode(string text) => PastedText.Decode(Prefix, "text", text);

    private static string Refusal(Func<object> parse) => Assert.Throws<CommandException>(parse).Message;
}

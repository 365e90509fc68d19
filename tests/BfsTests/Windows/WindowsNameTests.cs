using System.Text;
using BfsClient.Mount.Windows;

namespace BfsTests.Windows;

/// <summary>Every name on the drive can be shown to Windows, and leads back to the same file.</summary>
public class WindowsNameTests
{
    [Theory]
    [InlineData("größe 漢字 ñ.txt", "größe 漢字 ñ.txt")]
    [InlineData("🐧", "🐧")]
    [InlineData(".gitignore", ".gitignore")]
    [InlineData("what?", "what\uF03F")]
    [InlineData("a:b\\c", "a\uF03Ab\uF05Cc")]
    [InlineData("end.", "end\uF02E")]
    [InlineData("end ", "end\uF020")]
    [InlineData("two\nlines", "two\uF00Alines")]
    public void A_name_is_escaped_for_Windows(string onDrive, string onWindows)
    {
        Assert.Equal(onWindows, WindowsName.FromBytes(Encoding.UTF8.GetBytes(onDrive)));
        Assert.Equal(onDrive, Encoding.UTF8.GetString(WindowsName.ToBytes(onWindows)!));
    }

    [Theory]
    [InlineData("")]
    [InlineData("a/b")]
    [InlineData("a:stream")]
    [InlineData("end.")]
    [InlineData("\uF02E")]
    [InlineData("\uF02E\uF02E")]
    public void An_invalid_name_is_refused(string name) => Assert.Null(WindowsName.ToBytes(name));

    [Fact]
    public void Half_a_pair_is_no_character() => Assert.Null(WindowsName.ToBytes("a\uD83D"));

    [Fact]
    public void Any_bytes_survive_the_round_trip()
    {
        Random random = new(1);
        byte[][] pieces =
            [[0xEF, 0x80, 0xBA], [0xEF, 0x80, 0xAF], [0xEF], [0xC3], [0x80], "."u8.ToArray(), " "u8.ToArray(),
            "ä"u8.ToArray()];
        for (int i = 0; i < 20_000; i++)
        {
            byte[] name = [.. Enumerable.Range(0, random.Next(1, 8)).SelectMany(_ =>
                random.Next(2) == 0 ? pieces[random.Next(pieces.Length)] : [(byte)random.Next(1, 256)])];
            if (name.Contains((byte)'/') || Encoding.ASCII.GetString(name) is "." or "..")
            {
                continue;
            }
            string shown = WindowsName.FromBytes(name);
            Assert.True(shown.Length <= name.Length);
            Assert.Equal(name, WindowsName.ToBytes(shown));
        }
    }

    /// <summary>
    /// The examples of learn.microsoft.com, "FsRtlIsNameInExpression function", and what cmd makes of "*." and
    /// "a?.txt".
    /// </summary>
    [Theory]
    [InlineData("*", "any.thing", true)]
    [InlineData("*.txt", "A.TXT", true)]
    [InlineData("*.txt", "a.txt.bak", false)]
    [InlineData("a?c", "abc", true)]
    [InlineData("a?c", "ac", false)]
    [InlineData("<", "noextension", true)]
    [InlineData("<", "with.extension", false)]
    [InlineData("<.txt", "a.b.txt", true)]
    [InlineData("a>>>.txt", "ab.txt", true)]
    [InlineData("a>.txt", "abc.txt", false)]
    [InlineData("readme\"*", "README", true)]
    [InlineData("readme\"*", "readme.md", true)]
    [InlineData("readme\"*", "readme2", false)]
    [InlineData("*a*a*a*a*a*a*a*a*a*b", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", false)]
    public void A_name_is_matched_against_a_pattern(string pattern, string name, bool fits) =>
        Assert.Equal(fits, WindowsPattern.Matches(pattern, name));
}

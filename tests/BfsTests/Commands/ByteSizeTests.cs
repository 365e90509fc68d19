using BfsClient.Commands.Terminal;

namespace BfsTests.Commands;

/// <summary>Sizes as people write them.</summary>
public sealed class ByteSizeTests
{
    [Theory]
    [InlineData("1048576", 1L << 20, "1 MiB")]
    [InlineData("512M", 512L << 20, "512 MiB")]
    [InlineData("16g", 16L << 30, "16 GiB")]
    [InlineData("3GiB", 3L << 30, "3 GiB")]
    [InlineData(" 1T ", 1L << 40, "1 TiB")]
    [InlineData("1000", 1000, "1000 bytes")]
    [InlineData("1000 bytes", 1000, "1000 bytes")]
    [InlineData("4096B", 4096, "4 KiB")]
    [InlineData("16GB", 16L << 30, "16 GiB")]
    [InlineData("16Gi", 16L << 30, "16 GiB")]
    [InlineData("500 MB", 500L << 20, "500 MiB")]
    [InlineData("1.5T", 3L << 39, "1.5 TiB")]
    [InlineData(".5 gib", 1L << 29, "512 MiB")]
    [InlineData("0.1K", 103, "103 bytes")]
    [InlineData("2.3G", 2_469_606_196, "2.3 GiB")]
    [InlineData("1PB", 1L << 50, "1 PiB")]
    [InlineData("9223372036854775807", long.MaxValue, "8192 PiB")]
    public void Sizes_are_read_and_written(string text, long bytes, string shown)
    {
        Assert.Equal(bytes, ByteSize.Parse(text));
        Assert.Equal(shown, ByteSize.Text(bytes));
    }

    [Theory]
    [InlineData("")]
    [InlineData("G")]
    [InlineData("0")]
    [InlineData("-1M")]
    [InlineData("0.0G")]
    [InlineData("1.5")]
    [InlineData("1,500M")]
    [InlineData("1.2.3G")]
    [InlineData("1e3M")]
    [InlineData("1 6G")]
    [InlineData("1GG")]
    [InlineData("99999999999999999999999999999999999G")]
    [InlineData("1X")]
    [InlineData("9223372036854775808")]
    [InlineData("9007199254740992K")]
    [InlineData("16777216T")]
    public void Other_texts_are_not_valid_sizes(string text) => Assert.Null(ByteSize.Parse(text));
}

using BfsCore.Platform;
using Microsoft.Win32.SafeHandles;

namespace BfsTests.Hosting.Files;

public sealed class SmallFileTests
{
    [Fact]
    public void An_opened_file_is_read_at_the_given_offset()
    {
        using var directory = new TempDirectory();
        File.WriteAllText(directory.File("digits"), "0123456789");
        using SafeFileHandle file = SmallFile.Open(directory.File("digits"));
        byte[] bytes = new byte[2];
        Assert.Equal(2, RandomAccess.Read(file, bytes, 5));
        Assert.Equal("56"u8.ToArray(), bytes);
    }
}

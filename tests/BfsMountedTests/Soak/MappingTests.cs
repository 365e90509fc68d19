using BfsSoak;
using BfsSoak.Checking;
using BfsSoak.Programs;

namespace BfsTests.Mounted.Soak;

public sealed class MappingTests
{
    /// <summary>A page beyond the file's end fails like one that a revoked client cannot fetch.</summary>
    [Fact]
    public void A_page_fault_that_fails_is_an_error_and_does_not_end_the_process()
    {
        string path = Path.GetTempFileName();
        int file = Posix.Open(path, Posix.ReadWrite);
        try
        {
            using var mapping = new Mapping(file, Blocks.Size);
            byte[] data = new byte[Blocks.Size];
            Assert.Equal(PosixException.BadAddress, Assert.Throws<PosixException>(() => mapping.Read(data, 0)).Errno);
            Assert.Equal(PosixException.BadAddress, Assert.Throws<PosixException>(() => mapping.Write(data, 0)).Errno);
        }
        finally
        {
            Posix.Abandon(file);
            File.Delete(path);
        }
    }
}

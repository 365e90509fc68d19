using BfsDrive.Protocol;
using BfsSim.Services;

namespace BfsTests.Simulator;

public sealed class DelegationCheckerTests
{
    /// <summary>In combined seed 871431, generation 9 of inode 10 and a size of 8 looked like this handle.</summary>
    [Theory]
    [InlineData("00000000 09000000 08000000 00000000", true)]
    [InlineData("0A000000 09000000 08000000 00000000", false)]
    [InlineData("0A000000 09000000 08000000 00000000 09000000 08000000", true)]
    [InlineData("00000000 09000000 08000000 07000000", false)]
    public void A_result_shows_a_file_only_by_a_handle_that_overlaps_no_other(string words, bool shows)
    {
        FileHandle[] files = [new(8, 7), new(9, 8), new(10, 9)];
        byte[] result = Convert.FromHexString(words.Replace(" ", "", StringComparison.Ordinal));
        Assert.Equal(shows, DelegationChecker.HasHandle(result, files[1], files.Contains));
    }
}

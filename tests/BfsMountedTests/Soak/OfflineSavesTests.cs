using BfsSoak.Faults;

namespace BfsTests.Mounted.Soak;

/// <summary>The soak notices when a machine that was cut off has lost a save, or undone another's.</summary>
public sealed class OfflineSavesTests
{
    [Theory]
    [InlineData("a=a 1,a rival;a.conflict-o1=a 1,a 2;b=b 1", null)]
    [InlineData("a=a 1,a rival,a 2;b=b 1", null)]
    [InlineData("a=a 1,a rival;b=b 1", "\"a 2\" is lost")]
    [InlineData("a=a 1,a 2;a.conflict-o1=a 1,a rival;b=b 1", "\"a rival\" is lost")]
    [InlineData("a=a 1,a rival,a 2,a 2;b=b 1", "a has a line twice")]
    [InlineData("a=a 1,a rival;a.conflict-o1=\0\0\0\0a 2;b=b 1", "nobody wrote")]
    [InlineData("a=a 1,a rival,a 2;b.conflict-o1=b 1", "nobody else changed")]
    [InlineData("a=a 1,a rival;a.conflict-o2=a 1,a 2;b=b 1", "does not name")]
    public void Each_closed_line_must_be_in_its_file_or_in_a_reported_conflict_file(string files, string? problem)
    {
        string? found = OfflineSaves.Problem(
            files.Split(';').Select(file => file.Split('=')).ToDictionary(file => file[0], file => file[1].Split(',')),
            saves: ["a 1", "b 1", "a 2"], rivals: ["a rival"], log: "a.conflict-o1 b.conflict-o1");
        Assert.Equal(problem is null, found is null);
        Assert.Contains(problem ?? "", found ?? "", StringComparison.Ordinal);
    }
}

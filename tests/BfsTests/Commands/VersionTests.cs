using System.Text.RegularExpressions;
using BfsClient.Commands.Options;

namespace BfsTests.Commands;

/// <summary>Package managers and the assembly loader take a lower version for an older build.</summary>
public sealed partial class VersionTests
{
    [Fact]
    public void The_version_is_the_last_of_a_list_that_only_goes_up()
    {
        Version[] listed = [.. File.ReadLines(Path.Combine(Repository.Root, "packaging/debian/changelog"))
            .Select(line => Entry().Match(line)).Where(m => m.Success).Select(m => Version.Parse(m.Groups[1].Value))];
        Assert.Equal(listed[0].ToString(), typeof(Cli).Assembly.GetName().Version!.ToString(3));
        Assert.Equal(listed.Distinct().OrderDescending(), listed);
        Assert.Equal(new Version(1, 0, 0), listed[^1]);
    }

    [GeneratedRegex(@"^bfs-drive \((.*)\)")]
    private static partial Regex Entry();
}

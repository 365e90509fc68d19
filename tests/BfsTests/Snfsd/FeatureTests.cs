using System.Text.RegularExpressions;
using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsTests.Snfsd;

public sealed class FeatureTests
{
    [Fact]
    public void The_latest_version_has_every_feature_and_the_first_has_none()
    {
        Assert.All(Enum.GetValues<Feature>(), f => Assert.True(f.IsIn(ProtocolVersion.Latest) && !f.IsIn(0)));
        Assert.All(Enum.GetValues<Rule>(), r => Assert.True(r.IsIn(FileLimits.Rules) && !r.IsIn(0)));
    }

    [Fact]
    public void No_version_is_compared_with_a_bare_number() => Assert.Empty(
        System.IO.Directory.EnumerateFiles(Path.Combine(Repository.Root, "BfsReplica/FileService"), "*.cs",
                SearchOption.AllDirectories)
            .SelectMany(File.ReadLines)
            .Where(line => Regex.IsMatch(line, @"\b([Vv]ersion|[Rr]ules) (is )?([<>]=?|[=!]=) \d")).ToList());
}

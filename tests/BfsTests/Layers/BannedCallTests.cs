using System.Text.RegularExpressions;

namespace BfsTests.Layers;

/// <summary>Calls that are banned everywhere. The analyzer enforces its list only in the deterministic parts.</summary>
public sealed partial class BannedCallTests
{
    /// <summary>On Linux, .NET ignores a failed fsync. DurableFile uses its flush on Windows only.</summary>
    [Fact]
    public void Only_DurableFile_uses_the_flush_to_disk_of_dotnet() => Assert.Equal(["DurableFile.cs"],
        Directory.EnumerateFiles(Repository.Root, "*.cs", SearchOption.AllDirectories)
            .Where(file => FlushToDisk().IsMatch(File.ReadAllText(file))).Select(Path.GetFileName).Distinct());

    [GeneratedRegex(@"\.Flush\(\s*(true|flushToDisk)|\.FlushToDisk\(")]
    private static partial Regex FlushToDisk();
}

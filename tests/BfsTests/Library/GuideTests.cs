namespace BfsTests.Library;

/// <summary>What readers copy is what the tests run.</summary>
public sealed class GuideTests
{
    [Theory]
    [InlineData("docs/guide/library.md")]
    [InlineData("BfsCore/README.md")]
    public void A_page_shows_the_counter_that_runs(string page)
    {
        string program = File.ReadAllText(Path.Combine(Repository.Root, "examples/Counter/Program.cs"));
        Assert.Contains($"```csharp\n{program}```", File.ReadAllText(Path.Combine(Repository.Root, page)),
            StringComparison.Ordinal);
    }
}

using System.Reflection;
using System.Text.RegularExpressions;
using BfsSim.Mutants;

namespace BfsTests.Simulator;

/// <summary>The list of mutants follows the sources: a mutant whose fragment is gone would test nothing.</summary>
public partial class MutantTests
{
    [Fact]
    public void Each_mutant_applies_to_the_present_sources()
    {
        string root = MutantWorkspace.FindSources();
        List<string> misfits = [];
        foreach (Mutant mutant in MutantList.All.SelectMany(m => m.Edits))
        {
            string text = File.ReadAllText(Path.Combine(root, mutant.File));
            try
            {
                Assert.NotEqual(text, mutant.Apply(text));
            }
            catch (InvalidDataException e)
            {
                misfits.Add(e.Message);
            }
        }
        Assert.True(misfits.Count == 0, string.Join('\n', misfits));
    }

    [Fact]
    public void The_workspace_has_every_directory_that_its_projects_refer_to()
    {
        string root = MutantWorkspace.FindSources();
        string[] referenced = [.. MutantWorkspace.Copied
            .SelectMany(directory => Directory.GetFiles(Path.Combine(root, directory), "*.csproj"))
            .SelectMany(project => OutsideDirectory().Matches(File.ReadAllText(project)), (_, m) => m.Groups[1].Value)];
        Assert.NotEmpty(referenced);
        Assert.Empty(referenced.Except(MutantWorkspace.Copied));
    }

    [Fact]
    public void At_least_twenty_protections_are_removed_each_under_a_name_of_its_own()
    {
        Assert.True(MutantList.All.Count >= 20);
        Assert.Equal(MutantList.All.Count, MutantList.All.Select(m => m.Name).Distinct().Count());
    }

    [Fact]
    public void Each_test_that_a_mutant_names_exists()
    {
        HashSet<string> tests = [.. typeof(MutantTests).Assembly.GetExportedTypes()
            .SelectMany(type => type.GetRuntimeMethods().Where(method => method.IsDefined(typeof(FactAttribute))),
                (type, method) => $"{type.Name}.{method.Name}")];
        Assert.Empty(MutantList.All.Select(m => m.Test).OfType<string>().Except(tests).ToList());
    }

    [Fact]
    public void Each_mutant_has_a_seed_a_test_or_a_reason_to_survive()
    {
        var seeds = new MutantSeeds(MutantWorkspace.FindSources());
        Assert.Empty(MutantList.All.Where(m => seeds.Last(m) is null && m.Test is null && m.Survives is null)
            .Select(m => m.Name).ToList());
    }

    [Theory]
    [InlineData("Total: 2, Errors: 0, Failed: 0, Skipped: 0, Not Run: 0", "passes")]
    [InlineData("  Class.Method [FAIL]\n    the message\nTotal: 1, Errors: 0, Failed: 1", "fails: the message")]
    [InlineData("Total: 0", "did not run")]
    [InlineData("Total: 1, Errors: 0, Failed: 0, Skipped: 1, Not Run: 0", "did not run")]
    [InlineData("", "did not run")]
    public void A_test_that_did_not_run_has_neither_passed_nor_failed(string output, string result) =>
        Assert.StartsWith(result, UnitTests.Parse(output).ToString(), StringComparison.Ordinal);

    [Theory]
    [InlineData("    private int F(int a = 0) => a + 1;", "{ if (ON) { return a + 2; } else { return a + 1; } }")]
    [InlineData("    private int P => a + 1;", "{ get { if (ON) { return a + 2; } else { return a + 1; } } }")]
    [InlineData("    private void F() => G(a + 1);", "{ if (ON) { G(a + 2); } else { G(a + 1); } }")]
    [InlineData("    public C()\n    {\n        G(a + 1);\n    }", "(ON) { { G(a + 2); } } else { { G(a + 1); } } }")]
    [InlineData("    private readonly int _b = a + 1;", null)]
    [InlineData("    private class D(int a)\n    {\n        int _b = a + 1;\n    }", null)]
    public void A_mutant_inside_a_body_becomes_a_switch(string member, string? expected)
    {
        var mutant = new Mutant("name", "", "", "", "a + 1", "a + 2");
        string text = $"class C\n{{\n{member}\n}}\n";
        Assert.Equal(expected is not null, MutantSwitches.Fits(mutant, text));
        string[] words =
            MutantSwitches.Insert([mutant], text).Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries);
        Assert.Contains(expected?.Replace("ON", "MutantSwitch.Name == \"name\"", StringComparison.Ordinal) ?? "a + 1",
            string.Join(' ', words), StringComparison.Ordinal);
    }

    [GeneratedRegex(@"\.\./(\w+)/")]
    private static partial Regex OutsideDirectory();
}

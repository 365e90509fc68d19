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
            .SelectMany(type => type.GetMethods().Where(method => method.IsDefined(typeof(FactAttribute), true)),
                (type, method) => $"{type.Name}.{method.Name}")];
        Assert.Empty(MutantList.All.Select(m => m.Test).OfType<string>().Except(tests));
    }

    [GeneratedRegex(@"\.\./(\w+)/")]
    private static partial Regex OutsideDirectory();
}

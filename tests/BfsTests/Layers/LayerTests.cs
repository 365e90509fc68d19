using System.Reflection;

namespace BfsTests.Layers;

/// <summary>The folders of each project are layers: no folder uses itself through others.</summary>
public class LayerTests
{
    private const int MaxUsesShown = 5;

    [Theory]
    [InlineData("BfsCore", "BfsCore")]
    [InlineData("BfsDrive", "BfsDrive")]
    [InlineData("BfsClient", "bfs")]
    [InlineData("BfsReplica", "BfsReplica")]
    [InlineData("BfsTestKit", "BfsTestKit")]
    [InlineData("BfsHosting", "BfsHosting")]
    public void Folders_form_no_cycle(string project, string assembly)
    {
        // The entry point uses everything, and nothing uses it.
        List<FolderUse> cyclic = FolderGraph.InCycles(
            [.. UsesIn(project, assembly).Where(use => use.User != "Program")]);

        Assert.True(cyclic.Count == 0, $"Folders of {project} form a cycle. Move a type down, or invert a "
            + $"dependency. The edges with the fewest uses, usually the new ones, come first:\n{Describe(cyclic)}");
    }

    /// <summary>Public types are exempt: programs name their namespaces.</summary>
    [Theory]
    [InlineData("BfsCore", "BfsCore")]
    [InlineData("BfsDrive", "BfsDrive")]
    [InlineData("BfsClient", "bfs")]
    [InlineData("BfsReplica", "BfsReplica")]
    [InlineData("BfsHosting", "BfsHosting")]
    public void The_namespace_of_an_internal_type_is_its_folder(string project, string assembly)
    {
        HashSet<string> exported =
            [.. Assembly.Load(assembly).GetExportedTypes().Select(type => type.FullName!.Split('`')[0])];
        (string Type, string Folder)[] types = [.. FolderGraph.TypesIn(Path.Combine(Repository.Root, project))
            .Where(one => !exported.Contains(one.Type))];

        Assert.NotEmpty(types);
        Assert.All(types, one => Assert.Equal($"{one.Folder.Replace('/', '.')}.{one.Type.Split('.')[^1]}", one.Type));
    }

    [Theory]
    [InlineData("BfsCore")]
    [InlineData("BfsHosting")]
    [InlineData("BfsTestKit")]
    public void The_packages_of_the_library_do_not_use_the_drive(string assembly) =>
        Assert.DoesNotContain("BfsDrive", Assembly.Load(assembly).GetReferencedAssemblies().Select(used => used.Name));

    [Fact]
    public void Calls_signatures_and_inlined_constants_count_as_uses()
    {
        List<FolderUse> uses = UsesIn("BfsCore", "BfsCore");

        Assert.Contains(new("BfsCore/Model/Configuration", "ChangeEncoding", "BfsCore/Crypto", "PublicKeys"), uses);
        Assert.Contains(new("BfsCore/Messages/Authentication", "IKeyExchange", "BfsCore/Messages", "NewKey"), uses);
        Assert.Contains(new("BfsCore/Model/Configuration", "MessageFormat", "BfsCore/Crypto", "MacKey"), uses);
    }

    [Fact]
    public void Only_the_uses_on_a_cycle_are_reported()
    {
        FolderUse[] cycle = [new("a", "A", "b", "B"), new("b", "B", "c", "C"), new("c", "C", "a", "A")];

        Assert.Equal(cycle, FolderGraph.InCycles([new("top", "T", "a", "A"), .. cycle, new("c", "C", "base", "D")]));
    }

    private static List<FolderUse> UsesIn(string project, string assembly) =>
        FolderGraph.UsesIn(Assembly.Load(assembly), Path.Combine(Repository.Root, project));

    private static string Describe(List<FolderUse> uses) => string.Join('\n', uses
        .GroupBy(use => $"{use.From} -> {use.To}").OrderBy(edge => edge.Count())
        .Select(edge => $"{edge.Key} ({edge.Count()}): "
            + string.Join(", ", edge.Take(MaxUsesShown).Select(use => $"{use.User} uses {use.Used}"))));
}

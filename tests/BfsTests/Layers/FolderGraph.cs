using System.Reflection;
using System.Text.RegularExpressions;

namespace BfsTests.Layers;

/// <summary>A type in one folder that refers to a type in another.</summary>
internal sealed record FolderUse(string From, string User, string To, string Used)
{
    public override string ToString() => $"{From}: {User} uses {To}: {Used}";
}

/// <summary>Which folders of a project use which, from its assembly and its sources.</summary>
internal static partial class FolderGraph
{
    /// <param name="directory">The project's; folders are named relative to its parent.</param>
    public static List<FolderUse> UsesIn(Assembly assembly, string directory)
    {
        SourceFile[] files = SourcesIn(directory);
        ILookup<string, SourceFile> declaring = files
            .SelectMany(file => DeclaredTypes(file.Code).Select(name => (name, file)))
            .ToLookup(pair => pair.name, pair => pair.file);
        // A partial type whose parts are in two folders belongs to both, which makes them a cycle.
        IEnumerable<SourceFile> FilesOf(Type type) => declaring[type.FullName!.Split('`')[0]];

        Type[] types = assembly.GetTypes();
        ILookup<string, Type> constants = types
            .SelectMany(type => type.GetFields(TypeReferences.Declared).Where(field => field.IsLiteral))
            .ToLookup(field => $"{field.DeclaringType!.Name}.{field.Name}",
                field => TypeReferences.Outermost(field.DeclaringType!));

        var uses = new HashSet<FolderUse>();
        void Add(string from, string user, Type used) => uses.UnionWith(FilesOf(used)
            .Where(file => file.Folder != from).Select(file => new FolderUse(from, user, file.Folder, used.Name)));

        foreach (Type type in types)
        {
            Type user = TypeReferences.Outermost(type);
            foreach (string folder in FilesOf(user).Select(file => file.Folder).Distinct())
            {
                foreach (Type used in TypeReferences.Of(type).Where(used => used.Assembly == assembly))
                {
                    Add(folder, user.Name, used);
                }
            }
        }
        // The compiler inlines constants and enum members, so only the source shows their uses.
        foreach (SourceFile file in files)
        {
            string user = DeclaredTypes(file.Code).FirstOrDefault("Program").Split('.')[^1];
            foreach (Match access in MemberAccess().Matches(file.Code))
            {
                if (constants[$"{access.Value}.{access.Groups[1].Value}"].Distinct().ToArray() is [Type used])
                {
                    Add(file.Folder, user, used);
                }
            }
        }
        return [.. uses.OrderBy(use => use.ToString(), StringComparer.Ordinal)];
    }

    /// <summary>The full name of each top-level type, with the folder that declares it.</summary>
    public static IEnumerable<(string Type, string Folder)> TypesIn(string directory) =>
        SourcesIn(directory).SelectMany(file => DeclaredTypes(file.Code), (file, type) => (type, file.Folder));

    /// <summary>The uses that are part of a cycle: the used folder leads back to the using one.</summary>
    public static List<FolderUse> InCycles(IReadOnlyCollection<FolderUse> uses)
    {
        ILookup<string, string> next = uses.Select(use => (use.From, use.To)).Distinct()
            .ToLookup(edge => edge.From, edge => edge.To);
        Dictionary<string, HashSet<string>> reachable = uses.Select(use => use.To).Distinct()
            .ToDictionary(folder => folder, folder => Reachable(next, folder, []));
        return [.. uses.Where(use => reachable[use.To].Contains(use.From))];
    }

    private static HashSet<string> Reachable(ILookup<string, string> next, string folder, HashSet<string> seen)
    {
        foreach (string used in next[folder].Where(seen.Add))
        {
            Reachable(next, used, seen);
        }
        return seen;
    }

    private static SourceFile[] SourcesIn(string directory) =>
        [.. Directory.EnumerateFiles(directory, "*.cs", SearchOption.AllDirectories)
            .Select(path => (Path: path, Folder: FolderOf(path, directory)))
            .Where(file => file.Folder.Split('/') is not [_, "bin" or "obj", ..])
            .Select(file => new SourceFile(file.Folder, Comment().Replace(File.ReadAllText(file.Path), "")))];

    private static string FolderOf(string path, string project) =>
        Path.GetRelativePath(Path.GetDirectoryName(project)!, Path.GetDirectoryName(path)!).Replace('\\', '/');

    /// <summary>Full names. Namespaces are file-scoped, so top-level types are those that are not indented.</summary>
    private static IEnumerable<string> DeclaredTypes(string code)
    {
        string prefix = Namespace().Match(code) is { Success: true } match ? match.Groups[1].Value + "." : "";
        return Declaration().Matches(code).Select(declaration => prefix + declaration.Groups[1].Value);
    }

    [GeneratedRegex(@"(?<=^|\s)//.*", RegexOptions.Multiline)]
    private static partial Regex Comment();

    [GeneratedRegex(@"^namespace ([\w.]+);", RegexOptions.Multiline)]
    private static partial Regex Namespace();

    [GeneratedRegex(@"^(?:[a-z]+ )*(?:class|struct|interface|enum|record|delegate \S+) ([A-Z]\w*)",
        RegexOptions.Multiline)]
    private static partial Regex Declaration();

    [GeneratedRegex(@"\b[A-Z]\w*(?=\.(\w+))")]
    private static partial Regex MemberAccess();

    private sealed record SourceFile(string Folder, string Code);
}

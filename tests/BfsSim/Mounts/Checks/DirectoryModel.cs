namespace BfsSim.Mounts.Checks;

internal enum Verb
{
    /// <summary>With O_EXCL.</summary>
    Create,
    Mkdir,

    /// <summary>Replaces the first record.</summary>
    Write,
    Append,
    Truncate,
    Chmod,
    Rename,
    Link,
    Remove,
}

/// <summary>One change of a small directory tree, as a shell command makes it.</summary>
/// <param name="To">The second path of a rename or link.</param>
/// <param name="Value">Of the record that it writes.</param>
internal sealed record Command(Verb Verb, string Path, string To = "", long Value = 0)
{
    public override string ToString() => Verb switch
    {
        Verb.Rename or Verb.Link => $"{Verb} {Path} {To}",
        Verb.Write or Verb.Append => $"{Verb} {Path} {Value}",
        _ => $"{Verb} {Path}",
    };
}

/// <summary>What a local file system would hold after some commands. Directories are not renamed.</summary>
internal sealed class DirectoryModel
{
    /// <summary>By path, the values of a file's records; null for a directory. Links share their list.</summary>
    public SortedDictionary<string, List<long>?> Entries { get; } = new(StringComparer.Ordinal);

    /// <summary>The result of commands that succeed or do nothing.</summary>
    public static DirectoryModel After(IEnumerable<Command> commands)
    {
        DirectoryModel model = new();
        foreach (Command command in commands)
        {
            model.TryRun(command);
        }
        return model;
    }

    /// <returns>How many succeed before the first one fails.</returns>
    public int Run(IEnumerable<Command> commands) => commands.TakeWhile(TryRun).Count();

    public bool TryRun(Command command)
    {
        bool exists = Entries.TryGetValue(command.Path, out List<long>? file);
        switch (command.Verb)
        {
            case Verb.Create or Verb.Mkdir when !exists && HasParent(command.Path):
                Entries[command.Path] = command.Verb == Verb.Create ? [] : null;
                return true;
            case Verb.Write when file is [_, ..]:
                file[0] = command.Value;
                return true;
            case Verb.Write or Verb.Append when file is not null:
                file.Add(command.Value);
                return true;
            case Verb.Truncate when file is not null:
                file.Clear();
                return true;
            case Verb.Chmod:
                return file is not null;
            case Verb.Link when file is not null && HasParent(command.To):
                return Entries.TryAdd(command.To, file);
            case Verb.Rename when file is not null && HasParent(command.To) && !IsDirectory(command.To):
                if (Entries.GetValueOrDefault(command.To) != file)
                {
                    Entries[command.To] = file;
                    Entries.Remove(command.Path);
                }
                return true;
            case Verb.Remove when !Entries.Keys.Any(path => Path.GetDirectoryName(path) == command.Path):
                return Entries.Remove(command.Path);
            default:
                return false;
        }
    }

    /// <summary>Whether both have the same under a path, or nothing.</summary>
    public bool AgreesWith(DirectoryModel other, string path) => Describe(path) == other.Describe(path);

    public bool Has(string path, long value) => Entries.GetValueOrDefault(path)?.Contains(value) == true;

    public bool Has(long value) => Entries.Keys.Any(path => Has(path, value));

    public override string ToString() => $"[{string.Join(", ", Entries.Keys.Select(Describe))}]";

    private string Describe(string path) => !Entries.TryGetValue(path, out List<long>? file) ? ""
        : file is null ? $"{path}/" : $"{path}: {string.Join(' ', file)}";

    private bool IsDirectory(string path) => Entries.TryGetValue(path, out List<long>? file) && file is null;

    private bool HasParent(string path) =>
        Path.GetDirectoryName(path) is not { Length: > 0 } parent || IsDirectory(parent);
}

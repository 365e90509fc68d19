namespace BfsTests.Encrypted;

/// <summary>What a drive must have, by path. The paths begin with a slash.</summary>
internal sealed class DriveModel
{
    private const string Plain = "directory", RootPrefix = "root ", FilePrefix = "file ";

    private readonly SortedDictionary<string, string> _entries = new(StringComparer.Ordinal);

    /// <summary>A line for each entry, sorted.</summary>
    public IEnumerable<string> Lines => _entries.Select(entry => $"{entry.Key}: {entry.Value}");

    /// <summary>The identity of each encrypted directory, by its path.</summary>
    public IEnumerable<(string Path, string Identity)> Roots => Of(RootPrefix);

    public IEnumerable<(string Path, string Text)> Files => Of(FilePrefix);

    public static bool IsWithin(string path, string top) => $"{path}/".StartsWith($"{top}/", StringComparison.Ordinal);

    public DriveModel Copy()
    {
        DriveModel copy = new();
        copy.Restore("", this);
        return copy;
    }

    public void AddDirectory(string path) => _entries.Add(path, Plain);

    public void SetRoot(string path, string identity) => _entries[path] = RootPrefix + identity;

    public void SetFile(string path, string text) => _entries[path] = FilePrefix + text;

    /// <returns>Null outside the encrypted directories.</returns>
    public string? IdentityAt(string path) => Roots.FirstOrDefault(root => IsWithin(path, root.Path)).Identity;

    public void Remove(string top) => Array.ForEach(Within(top), entry => _entries.Remove(entry.Key));

    public void Move(string from, string to)
    {
        KeyValuePair<string, string>[] moved = Within(from);
        Remove(from);
        Remove(to);
        Array.ForEach(moved, entry => _entries[to + entry.Key[from.Length..]] = entry.Value);
    }

    /// <summary>Makes a path equal to a snapshot's, and adds the missing directories above it.</summary>
    public void Restore(string top, DriveModel snapshot)
    {
        Remove(top);
        KeyValuePair<string, string>[] restored = snapshot.Within(top);
        foreach ((string path, string value) in snapshot._entries)
        {
            if (IsWithin(path, top) || (restored.Length > 0 && IsWithin(top, path)))
            {
                _entries.TryAdd(path, value);
            }
        }
    }

    private KeyValuePair<string, string>[] Within(string top) => [.. _entries.Where(entry => IsWithin(entry.Key, top))];

    private IEnumerable<(string, string)> Of(string prefix) => _entries
        .Where(entry => entry.Value.StartsWith(prefix, StringComparison.Ordinal))
        .Select(entry => (entry.Key, entry.Value[prefix.Length..]));
}

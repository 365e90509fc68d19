namespace BfsSim.Mounts.Checks;

/// <summary>A file, directory or symbolic link that a program has made.</summary>
internal sealed class DriveNode
{
    private int _winners;

    /// <summary>The relay's identifier; 0 until a program has opened it.</summary>
    public ulong Id { get; set; }

    public FileHistory? Content { get; init; }

    /// <summary>Of a symbolic link, the name that it leads to.</summary>
    public NameHistory? Target { get; init; }

    /// <summary>Of a directory, the only name in it.</summary>
    public NameHistory? Child { get; init; }

    /// <summary>When an open of it first returned.</summary>
    public long OpenedMicros { get; set; } = long.MaxValue;

    /// <summary>An open with O_EXCL has succeeded. Only one may, and only if it began before any other ended.</summary>
    public bool TryWin(long beganMicros) => ++_winners == 1 && beganMicros <= OpenedMicros;
}

/// <summary>
/// What one name has referred to. Programs take turns in changing it, so the order of changes is known; each takes
/// effect at some moment during its call.
/// </summary>
internal sealed class NameHistory(string path)
{
    private readonly List<Binding> _bindings = [new(null) { EndedMicros = -1 }];

    public string Path => path;

    /// <summary>After the last change that has begun; null if the name does not exist then.</summary>
    public DriveNode? Current => _bindings[^1].Node;

    /// <summary>A program is renaming or removing it.</summary>
    public bool IsReserved { get; set; }

    /// <summary>Programs that are opening it with O_CREAT, which several may do at once.</summary>
    public int Creators { get; set; }

    public void BeginChange(DriveNode? node) => _bindings.Add(new Binding(node));

    public void EndChange(long nowMicros) =>
        _bindings[^1].EndedMicros = Math.Min(_bindings[^1].EndedMicros, nowMicros);

    public void CancelChange() => _bindings.RemoveAt(_bindings.Count - 1);

    /// <summary>All that it may have led to since a moment, links followed; null stands for nothing.</summary>
    public IEnumerable<DriveNode?> Since(long micros) =>
        _bindings.Skip(_bindings.FindLastIndex(b => b.EndedMicros < Math.Max(micros, 0)))
            .SelectMany(b => b.Node?.Target?.Since(micros) ?? [b.Node]);

    private sealed record Binding(DriveNode? Node)
    {
        public long EndedMicros { get; set; } = long.MaxValue;
    }
}

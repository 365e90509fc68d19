using System.Globalization;

namespace BfsSoak.Checking;

/// <summary>How a file is written; its name begins with this word.</summary>
internal enum FileKind
{
    /// <summary>With O_APPEND.</summary>
    Append,

    /// <summary>In place, at random offsets.</summary>
    Overwrite,

    /// <summary>Whole under another name, synced, and renamed.</summary>
    Replace,

    /// <summary>Several chunks long: overwritten, truncated, and replaced by a changed copy of itself.</summary>
    Large,
}

/// <summary>What a file may contain, given its single writer's calls and their results.</summary>
internal sealed class FileModel(string path, int createdAt)
{
    private readonly Dictionary<int, Write> _writes = [];
    private readonly List<Write> _unsynced = [];

    /// <param name="Line">Its place in the history.</param>
    /// <param name="Refused">Its client had been revoked.</param>
    /// <param name="Truncates">Its blocks become holes, or lie beyond the end.</param>
    public sealed record Write(int First, int Count, int Version, int Line, bool Refused, bool Truncates);

    public FileKind Kind { get; } = KindOf(path);

    /// <summary>The place of its first write in the history.</summary>
    public int CreatedAt => createdAt;

    public bool Removed { get; set; }

    /// <summary>For each block the version that fsync acknowledged, or 0. Replaced, never changed.</summary>
    public int[] Acknowledged { get; private set; } = [];

    public IReadOnlyList<Write> Unsynced => _unsynced;

    public static FileKind KindOf(string path) =>
        Enum.Parse<FileKind>(Path.GetFileName(path).Split('-')[0], ignoreCase: true);

    public void Add(Write write)
    {
        _writes.Add(write.Version, write);
        _unsynced.Add(write);
    }

    public void Acknowledge()
    {
        int[] versions = new int[_unsynced.Select(w => w.First + w.Count).Append(Acknowledged.Length).Max()];
        Acknowledged.CopyTo(versions, 0);
        _unsynced.ForEach(w => Array.Fill(versions, w.Version, w.First, w.Count));
        _unsynced.Clear();
        Acknowledged = versions;
    }

    /// <summary>An error is reported once, so a later fsync says nothing about the writes before it.</summary>
    public void Fail() => _unsynced.Clear();

    /// <summary>What is wrong with the blocks that a reader found; null if nothing is.</summary>
    /// <param name="acknowledged">What was acknowledged before it opened the file.</param>
    /// <param name="hiddenFrom">It must not see writes from this place in the history on.</param>
    /// <param name="copiedAt">If it has read a copy: the place in the history by which that was made.</param>
    /// <param name="mayLackWrites">A write may have failed for lack of space, and later ones not.</param>
    public string? Judge(string[] blocks, int[] acknowledged, int hiddenFrom, int copiedAt, bool mayLackWrites)
    {
        bool mayHaveGaps = Kind != FileKind.Append || mayLackWrites;
        Write[] truncations = [.. _writes.Values.Where(w => w.Truncates && w.Line <= copiedAt)];
        bool MayBeEmpty(int index) => acknowledged.ElementAtOrDefault(index) == 0
            || truncations.Any(t => index >= t.First && t.Version >= acknowledged[index]);

        for (int i = 0; i < blocks.Length; i++)
        {
            if (!(blocks[i] == Blocks.Hole && mayHaveGaps && MayBeEmpty(i))
                && Judge(i, blocks[i], acknowledged.ElementAtOrDefault(i), hiddenFrom, mayLackWrites) is { } problem)
            {
                return $"block {i} {problem}";
            }
        }
        if (!Enumerable.Range(0, acknowledged.Length).Skip(blocks.Length).All(MayBeEmpty))
        {
            return $"it has {blocks.Length} blocks, but fsync acknowledged {acknowledged.Length}";
        }
        bool mustBeWhole = Kind == FileKind.Replace && !Removed;
        return mustBeWhole && !_writes.Values.Any(w => w.Count == blocks.Length && blocks.All(b => b == $"{w.Version}"))
            ? "it was synced before its rename, but is not one whole version" : null;
    }

    /// <summary>A version among the blocks that was written after this place in the history, or null.</summary>
    public int? FirstWrittenAfter(int line, string[] blocks) => _writes.Values
        .FirstOrDefault(w => w.Line > line && blocks.Any(b => b.TrimEnd(Blocks.Misplaced) == $"{w.Version}"))?.Version;

    private string? Judge(int index, string block, int acknowledged, int hiddenFrom, bool mayLackWrites)
    {
        if (block == Blocks.Hole)
        {
            return acknowledged == 0 ? "is a hole, but the file is written in order"
                : $"is a hole, but fsync acknowledged version {acknowledged}";
        }
        if (!int.TryParse(block.TrimEnd(Blocks.Misplaced), CultureInfo.InvariantCulture, out int version))
        {
            return $"holds data that is not this file's: {block}";
        }
        if (!_writes.TryGetValue(version, out Write? write))
        {
            return $"has version {version}, which nobody wrote";
        }
        bool misplaced = block.EndsWith(Blocks.Misplaced) || index < write.First || index >= write.First + write.Count;
        // An append lands early if the one before it has failed; fsync must then fail too.
        bool mayLandEarly = Kind == FileKind.Append && mayLackWrites && acknowledged == 0;
        return write switch
        {
            { Refused: true } => $"has version {version}, which a revoked client wrote",
            _ when write.Line >= hiddenFrom => $"has version {version}, written after this reader's client was revoked",
            _ when misplaced && !mayLandEarly => "holds data from another offset",
            _ when version < acknowledged => $"has version {version}, but fsync acknowledged version {acknowledged}",
            _ => null,
        };
    }
}

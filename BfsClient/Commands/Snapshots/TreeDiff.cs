using System.Text.Json.Serialization;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>A line of "bfs snapshot diff".</summary>
/// <param name="Path">From the drive's root, with names as <see cref="PrintableName"/> writes them.</param>
/// <param name="Change">"added", "removed", "content" or "attributes".</param>
/// <param name="OldBytes">The space of the old content, if the new side lacks it.</param>
internal sealed record Difference(string Path, string Change, string Type, [property: JsonIgnore] long OldBytes);

/// <summary>
/// Compares two trees of the drive. It lists every directory, since a change does not mark its ancestors, but reads
/// only files that were touched and still have their size.
/// </summary>
internal sealed class TreeDiff
{
    /// <summary>How many files and directories are compared at once.</summary>
    private const int MaxRunning = 16;

    private readonly Func<IReadOnlyList<DriveCall>, RawReply[]> _invoke;
    private readonly BatchedReads _reads;
    private readonly FileComparer _files;
    private readonly Stack<Pair> _pending = new();
    private long _compared;

    public TreeDiff(Func<IReadOnlyList<DriveCall>, RawReply[]> invoke)
    {
        (_invoke, _reads) = (invoke, new BatchedReads(invoke));
        _files = new FileComparer(_reads);
    }

    /// <summary>Sorted by path.</summary>
    public List<Difference> Differences { get; } = [];

    /// <summary>The paths that this user may not read.</summary>
    public List<string> Denied { get; } = [];

    /// <param name="oldRoot">The root of a snapshot or of the live drive; likewise the new one.</param>
    /// <param name="path">The part to compare, as <see cref="RestorePath"/> gives it.</param>
    public void Run(FileHandle oldRoot, FileHandle newRoot, string path = "")
    {
        using var status = new StatusLine("comparing");
        // Tasks must continue on this thread.
        SynchronizationContext.SetSynchronizationContext(null);
        Visit(new Pair(path.Length == 0 ? "" : "/" + path, Find(oldRoot, path), Find(newRoot, path)));
        for (List<Task> running = []; running.Count + _pending.Count > 0;)
        {
            while (running.Count < MaxRunning && _pending.TryPop(out Pair? pair))
            {
                running.Add(CompareAsync(pair));
            }
            _reads.Send();
            foreach (Task ended in running.FindAll(task => task.IsCompleted))
            {
                ended.GetAwaiter().GetResult();
                running.Remove(ended);
            }
            status.Text = $"comparing: {_compared} files, {ByteSize.Text(_files.Bytes)} read, "
                + $"{Differences.Count} differences";
        }
        // Where the type has changed, the removal comes first.
        Differences.Sort((a, b) => string.CompareOrdinal(a.Path, b.Path) is not 0 and var order ? order
            : string.CompareOrdinal(b.Change, a.Change));
    }

    private static uint TypeOf(FileAttributes? file) => (file?.Mode ?? 0) & ModeBits.TypeMask;

    private static string NameOfType(uint type) => type switch
    {
        ModeBits.Regular => "file",
        ModeBits.Directory => "directory",
        ModeBits.Symlink => "symlink",
        _ => "other",
    };

    /// <returns>The cookie of the next page.</returns>
    private static ulong Decode(WireReader page, Dictionary<string, FileAttributes> entries)
    {
        ulong next = FileLimits.EndCookie;
        while (page.Remaining > 0)
        {
            next = page.U64();
            FileAttributes attributes = page.Attributes();
            if (PrintableName.Of(page.Name()) is not ("." or "..") and var name)
            {
                entries[name] = attributes;
            }
        }
        return next;
    }

    /// <summary>Null if the path does not exist, or this user may not reach it.</summary>
    private FileAttributes? Find(FileHandle root, string path)
    {
        RawReply found = SnapshotErrors.RequireOk(_invoke([DriveCall.On(FileOp.GetAttr, root)])[0]);
        foreach (string name in path.Split('/', StringSplitOptions.RemoveEmptyEntries))
        {
            if (found.Status == Errno.Ok)
            {
                found = _invoke([DriveCall.On(FileOp.Lookup, found.Reader.Attributes().Handle,
                    RawPath.Encode(name))])[0];
            }
        }
        return found.Status == Errno.Ok ? found.Reader.Attributes() : null;
    }

    /// <summary>Settles what the attributes settle, and queues the rest.</summary>
    private void Visit(Pair pair)
    {
        if (pair is { Old: not null, New: not null } && TypeOf(pair.Old) != TypeOf(pair.New))
        {
            Visit(pair with { New = null });
            Visit(pair with { Old = null });
            return;
        }
        _compared++;
        if (pair.Old is null != pair.New is null)
        {
            Add(pair, pair.Old is null ? "added" : "removed");
        }
        if (pair.Type == ModeBits.Directory || pair.IsTouched)
        {
            _pending.Push(pair);
        }
    }

    private async Task CompareAsync(Pair pair)
    {
        try
        {
            if (pair.IsTouched && !await _files.HasSameContentAsync(pair.Old!.Value, pair.New!.Value))
            {
                Add(pair, "content");
            }
            else if (pair.IsTouched && !await _files.HasSameAttributesAsync(pair.Old!.Value, pair.New!.Value))
            {
                Add(pair, "attributes");
            }
            if (pair.Type == ModeBits.Directory)
            {
                Dictionary<string, FileAttributes>[] sides =
                    await Task.WhenAll(ListAsync(pair.Old), ListAsync(pair.New));
                foreach (string name in sides[0].Keys.Union(sides[1].Keys))
                {
                    Visit(new Pair($"{pair.Path}/{name}", EntryOf(sides[0], name), EntryOf(sides[1], name)));
                }
            }
        }
        catch (UnreadableException e) when (e.Error is Errno.EACCES or Errno.EPERM)
        {
            Denied.Add(pair.ShownPath);
        }
        catch (UnreadableException e) when (e.Error is Errno.ESTALE or Errno.ENODATA && !e.File.IsOfSnapshot())
        {
            // The live drive has changed since the file was listed.
            if (e.Error == Errno.ESTALE)
            {
                Visit(pair with { New = null });
            }
            else
            {
                Add(pair, "attributes");
            }
        }
        catch (UnreadableException e)
        {
            throw SnapshotErrors.Of(e.Error);
        }

        static FileAttributes? EntryOf(Dictionary<string, FileAttributes> entries, string name) =>
            entries.TryGetValue(name, out FileAttributes entry) ? entry : null;
    }

    private async Task<Dictionary<string, FileAttributes>> ListAsync(FileAttributes? directory)
    {
        Dictionary<string, FileAttributes> entries = [];
        for (ulong cookie = 0; directory is { Handle: var handle } && cookie != FileLimits.EndCookie;)
        {
            RawReply page = await _reads.ReadAsync(DriveCall.From(FileOp.Readdir, handle, cookie));
            cookie = page.Status == Errno.Ok ? Decode(page.Reader, entries)
                : throw new UnreadableException(handle, page.Status);
        }
        return entries;
    }

    private void Add(Pair pair, string change) => Differences.Add(new Difference(pair.ShownPath, change,
        NameOfType(pair.Type), change == "attributes" ? 0 : (long)(pair.Old?.Blocks512 ?? 0) * 512));

    /// <summary>What a path is on both sides; null where it does not exist.</summary>
    private sealed record Pair(string Path, FileAttributes? Old, FileAttributes? New)
    {
        public string ShownPath => Path.Length == 0 ? "/" : Path;

        public uint Type => TypeOf(Old ?? New);

        public bool IsTouched => Old is { } old && New is { } now && !FileComparer.IsUntouched(old, now);
    }
}

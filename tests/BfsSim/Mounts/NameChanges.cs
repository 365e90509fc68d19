using BfsClient.Mount.Rpc;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// The steps of a program that change shared names. It skips a step if another program is changing one of its names;
/// opening is never held back.
/// </summary>
/// <param name="use">Does something with a file that was just created.</param>
internal sealed class NameChanges(UserProcess process, SimRandom random, Func<Descriptor, Task> use)
{
    private const OpenFlags Creating = OpenFlags.ReadWrite | OpenFlags.Create;

    private readonly SharedTree _tree = process.Tree;

    /// <summary>Opens with O_CREAT, which others may be doing too; with O_TRUNC if nobody locks the file.</summary>
    public async Task<Descriptor?> CreateAsync(NameHistory name)
    {
        if (name.IsReserved || (name.Current is null && _tree.AreNamesFrozen))
        {
            return null;
        }
        process.MayBeKilled = process.Thread.IsKilled ? throw new KilledException() : false;
        name.Creators++;
        _tree.NameChanges++;
        if (name.Current is null)
        {
            name.BeginChange(_tree.NewFile(name.Path));
        }
        FileHistory file = name.Current!.Content!;
        OpenFlags flags = file switch
        {
            { Discipline: Discipline.Appends } => OpenFlags.Append,
            _ when random.PerMille(100) => OpenFlags.Exclusive,
            { IsLocked: false } when random.PerMille(2 * _tree.Scenario.TruncationsPerMille) => OpenFlags.Truncate,
            _ => default,
        };
        Opening truncating = new(process.ToString(), process.Mount.Absences, file, _tree.NowMicros);
        for (int record = 0; flags == OpenFlags.Truncate && record < FileHistory.Records; record++)
        {
            file.BeginWrite(truncating, record, 0, null, _tree.NowMicros);
        }
        Descriptor? opened = await process.OpenAsync(new SharedPath(name), Creating | flags);
        truncating.Unsynced.ForEach(write => write.EndedMicros = _tree.NowMicros);
        opened?.Opening.Unsynced.AddRange(truncating.Unsynced);
        if (opened is not null)
        {
            name.EndChange(_tree.NowMicros);
        }
        name.Creators--;
        _tree.NameChanges--;
        process.MayBeKilled = true;
        return opened;
    }

    /// <summary>A file that is removed at once and stays open.</summary>
    public Task CreateTemporaryAsync() => ReservingAsync([], async () =>
        await RemoveAsync(await NewFileAsync(TemporaryFileName(), closes: false)));

    /// <summary>As an editor saves: a new file takes the name.</summary>
    public Task ReplaceAsync(NameHistory name) => ReservingAsync([name], async () =>
        await RenameAsync(await NewFileAsync(TemporaryFileName(), closes: random.PerMille(700)), name));

    /// <summary>ln -f.</summary>
    public Task LinkAsync(NameHistory from, NameHistory to) => ReservingAsync([from, to], async () =>
    {
        if (from.Current is not { } file || file == to.Current)
        {
            return;
        }
        NameHistory link = new(TemporaryFileName());
        Outcome<ulong> linked = await process.CallAsync("link", $"{from.Path} {link.Path}",
            _ => process.Mount.Kernel.Paths.LinkAsync(process.Thread, from.Path, link.Path));
        // The kernel goes by a cached name. It refuses by itself if it knows that file to be removed.
        SimulationException.Require(!linked.Failed || linked.Error == PathCalls.SourceRemoved,
            $"link gives {linked.Error} for a path that exists throughout: {from.Path}, {process}");
        if (!linked.Failed)
        {
            link.BeginChange(_tree.Identify(linked.Value, from.Since(0)) ?? file);
            await RenameAsync(link, to);
        }
    });

    public Task MoveAsync(NameHistory from, NameHistory to) => ReservingAsync([from, to], () =>
        from.Current is null || from == to ? Task.CompletedTask : RenameAsync(from, to));

    public Task UnlinkAsync(NameHistory name) =>
        ReservingAsync([name], () => name.Current is null ? Task.CompletedTask : RemoveAsync(name));

    /// <summary>ln -sfn.</summary>
    public Task SwapLinkAsync(NameHistory target) => ReservingAsync([_tree.Link], () => PointAsync(_tree.Link, target));

    /// <summary>As a deployment: the link gets a new directory, and the old one may be removed.</summary>
    public Task SwapLinkedDirectoryAsync() => ReservingAsync([_tree.LinkedDirectory], async () =>
    {
        NameHistory? old = _tree.LinkedDirectory.Current?.Target;
        await PointAsync(_tree.LinkedDirectory, await NewDirectoryAsync());
        if (old is not null && random.PerMille(500))
        {
            await RemoveAsync(old.Current!.Child!);
            await RemoveAsync(old);
        }
    });

    /// <summary>A new directory takes the place of the old one, which lives on under another name.</summary>
    public Task ExchangeDirectoryAsync() => ReservingAsync([_tree.Directory], async () =>
        await RenameAsync(await NewDirectoryAsync(), _tree.Directory, exchanges: _tree.Directory.Current is not null));

    private string TemporaryName() => $"t{_tree.Unique()}";

    private string TemporaryFileName() => _tree.Scenario.AtHomePerMille > 0
        ? $"{MountScenario.HomeOf(process.Mount.Index)}/{TemporaryName()}" : TemporaryName();

    private async Task ReservingAsync(NameHistory[] names, Func<Task> change)
    {
        if (process.Thread.IsKilled || _tree.AreNamesFrozen
            || names.Any(n => n.IsReserved || n.Creators > 0 || n.Path == SharedTree.LogName))
        {
            return;
        }
        process.MayBeKilled = false;
        Array.ForEach(names, name => name.IsReserved = true);
        _tree.NameChanges++;
        await change();
        _tree.NameChanges--;
        Array.ForEach(names, name => name.IsReserved = false);
        process.MayBeKilled = true;
    }

    private async Task<NameHistory> NewFileAsync(string path, bool closes)
    {
        NameHistory name = new(path);
        name.BeginChange(_tree.NewFile(path));
        Descriptor? created = await process.OpenAsync(new SharedPath(name), Creating | OpenFlags.Exclusive);
        SimulationException.Require(created is not null, $"{path} exists before it is created: {process}");
        name.EndChange(_tree.NowMicros);
        await use(created);
        if (closes && process.Descriptors.Contains(created))
        {
            await created.CloseAsync();
        }
        return name;
    }

    private async Task<NameHistory> NewDirectoryAsync()
    {
        NameHistory name = new(TemporaryName());
        _tree.TemporaryDirectories.Add(name);
        await process.SucceedAsync("mkdir", name.Path, (calls, thread) => calls.MkdirAsync(thread, name.Path));
        name.BeginChange(new DriveNode { Child = await NewFileAsync($"{name.Path}/{SharedTree.ChildName}", true) });
        name.EndChange(_tree.NowMicros);
        return name;
    }

    private async Task PointAsync(NameHistory link, NameHistory target)
    {
        NameHistory fresh = new(TemporaryName());
        await process.SucceedAsync("symlink", $"{target.Path} {fresh.Path}",
            (calls, thread) => calls.SymlinkAsync(thread, target.Path, fresh.Path));
        fresh.BeginChange(new DriveNode { Target = target });
        await RenameAsync(fresh, link);
    }

    private async Task RenameAsync(NameHistory from, NameHistory to, bool exchanges = false)
    {
        // Renaming a file onto another of its names does nothing.
        (DriveNode? moved, DriveNode? replaced) = (from.Current, to.Current);
        from.BeginChange(exchanges || moved == replaced ? replaced : null);
        to.BeginChange(moved);
        if (await process.SucceedAsync("rename", $"{from.Path} {to.Path}",
            (calls, thread) => calls.RenameAsync(thread, from.Path, to.Path, exchanges)))
        {
            from.EndChange(_tree.NowMicros);
            to.EndChange(_tree.NowMicros);
        }
        else
        {
            from.CancelChange();
            to.CancelChange();
        }
    }

    private async Task RemoveAsync(NameHistory name)
    {
        name.BeginChange(null);
        await process.SucceedAsync("remove", name.Path, (calls, thread) => calls.RemoveAsync(thread, name.Path));
        name.EndChange(_tree.NowMicros);
    }
}

using BfsDrive.Protocol;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// Takes random steps for as long as the run lasts. It holds one lock at a time, so programs cannot deadlock; if its
/// process is killed, another one goes on.
/// </summary>
/// <param name="turn">Waits until this mount's programs may take a step; false if it has to exit.</param>
internal sealed class RandomProgram(MountNode mount, SharedTree tree, SnapshotChecks snapshots, SimRandom random,
    Func<Task<bool>> turn)
{
    private const int MostDescriptors = 3, LastRecord = FileHistory.Records - 1, LongPauseMicros = 40_000_000;

    private readonly MountScenario _scenario = tree.Scenario;

    public UserProcess Process { get; private set; } = new(mount, tree, random);

    private NameChanges Names => new(Process, random, FillAsync);

    /// <summary>Makes the files that the run begins with.</summary>
    public async Task SetUpAsync()
    {
        Process.GetsSignals = false;
        foreach (string directory in tree.Directories)
        {
            await Process.SucceedAsync("mkdir", directory, (calls, thread) => calls.MkdirAsync(thread, directory));
        }
        foreach (NameHistory name in tree.Names)
        {
            await FillAsync((await Names.CreateAsync(name))!);
        }
        await Process.ExitAsync();
    }

    public async Task RunAsync()
    {
        while (await turn())
        {
            try
            {
                if (_scenario.SnapshotsPerMille > 0 && random.PerMille(_scenario.SnapshotsPerMille))
                {
                    await snapshots.StepAsync(mount, random);
                }
                Task step = tree.Race is { } change
                    ? RaceAsync(change) : StepAsync(random.Choose(_scenario.Steps[mount.Index]));
                await (step.IsCompletedSuccessfully && _scenario.BackoffMicros > 0
                    ? mount.Kernel.Scheduler.SleepAsync(_scenario.BackoffMicros) : step);
                if (Process.Descriptors.Find(file => file.Held is not null) is { } created)
                {
                    await UseLockAsync(created);
                }
                while (Process.Descriptors.Count > MostDescriptors)
                {
                    // The first one tends to stay for the whole run.
                    int first = random.PerMille(50) ? 0 : 1;
                    await Process.Descriptors[random.Between(first, MostDescriptors)].CloseAsync();
                }
            }
            catch (KilledException)
            {
                tree.Tally.Add("processes killed");
                await Process.ExitAsync();
                Process = new UserProcess(mount, tree, random);
            }
        }
        Process.GetsSignals = false;
        foreach (Descriptor file in Process.Descriptors.TakeWhile(_ => !Process.Thread.IsKilled))
        {
            await ReadAsync(file, 0, LastRecord);
        }
        await Process.ExitAsync();
    }

    /// <summary>Reads all files, each under its lock: nothing was lost, and no lock was left behind.</summary>
    public async Task AuditAsync()
    {
        Process.GetsSignals = false;
        foreach (SharedPath path in tree.Paths)
        {
            if (await Process.OpenAsync(path, OpenFlags.ReadWrite) is { } file)
            {
                if (file.File.IsLocked)
                {
                    await file.LockAsync(isExclusive: true, 0, LastRecord, waits: true);
                }
                await ReadAsync(file, 0, LastRecord);
                await file.CloseAsync();
            }
        }
    }

    private Task StepAsync(Step step)
    {
        NameHistory name = NameAtHome() ?? random.Choose(tree.Names), other = NameAtHome() ?? random.Choose(tree.Names);
        return step switch
        {
            Step.Open => OpenAsync(),
            Step.Visit => VisitAsync(),
            Step.Stat when random.PerMille(500) => Process.StatAsync(random.Choose(tree.Paths)),
            Step.Create => CreateAsync(name),
            Step.CreateTemporary => Names.CreateTemporaryAsync(),
            Step.Replace => Names.ReplaceAsync(name),
            Step.Link => Names.LinkAsync(name, other),
            Step.Rename => Names.MoveAsync(name, other),
            Step.Remove when name.Current is null => CreateAsync(name),
            Step.Remove => Names.UnlinkAsync(name),
            Step.SwapLink => Names.SwapLinkAsync(random.Choose([.. tree.Names.Take(2).Where(IsInRoot)])),
            Step.SwapLinkedDirectory => Names.SwapLinkedDirectoryAsync(),
            Step.ExchangeDirectory => Names.ExchangeDirectoryAsync(),
            Step.Search => SearchAsync(),
            _ => AnyDescriptor() is { } file ? UseAsync(file, step) : OpenAsync(),
        };
    }

    private async Task RaceAsync(Step change)
    {
        SharedPath path = change switch
        {
            Step.SwapLink => new(tree.Link),
            Step.SwapLinkedDirectory => new(tree.LinkedDirectory, IsDirectory: true),
            Step.ExchangeDirectory => new(tree.Directory, IsDirectory: true),
            _ => new(random.Choose(tree.Names)),
        };
        if (mount.Index == 0)
        {
            await StepAsync(change);
        }
        else if (random.PerMille(300))
        {
            // Caches the first name of the path without the rest.
            await Process.SucceedAsync("list", "", (calls, thread) => calls.ListAsync(thread, ""));
        }
        else if (await Process.OpenAsync(path, OpenFlags.ReadOnly) is { } file)
        {
            await file.CloseAsync();
        }
    }

    private Task UseAsync(Descriptor file, Step step) => step switch
    {
        Step.Close => file.CloseAsync(),
        Step.Sync => file.SyncAsync(),
        Step.Stat => file.StatAsync(),
        Step.Lock or Step.Write when file.File.IsLocked => TransactAsync(file),
        Step.Write when file.IsWritable => WriteAsync(file, 0, LastRecord),
        _ => ReadAsync(file, 0, LastRecord),
    };

    /// <summary>The kernel's model follows links only to such names.</summary>
    private static bool IsInRoot(NameHistory name) => !name.Path.Contains('/', StringComparison.Ordinal);

    /// <returns>Null if this step may stray.</returns>
    private NameHistory? NameAtHome() => _scenario.AtHomePerMille > 0 && random.PerMille(_scenario.AtHomePerMille)
        ? random.Choose([.. tree.Names.Where(name =>
            name.Path.StartsWith(MountScenario.HomeOf(mount.Index), StringComparison.Ordinal))])
        : null;

    private Descriptor? AnyDescriptor() =>
        Process.Descriptors.Count == 0 ? null : Process.Descriptors[random.Below(Process.Descriptors.Count)];

    /// <summary>The log has as many followers as appenders.</summary>
    private Task<Descriptor?> OpenAsync()
    {
        SharedPath path = NameAtHome() is { } name ? new SharedPath(name) : random.Choose(tree.Paths);
        bool isLog = path.ToString() == SharedTree.LogName;
        OpenFlags writing = isLog ? OpenFlags.ReadWrite | OpenFlags.Append : OpenFlags.ReadWrite;
        return Process.OpenAsync(path,
            random.PerMille(isLog ? 500 : 750) && mount.Index != _scenario.ReadingMount ? writing : OpenFlags.ReadOnly);
    }

    /// <summary>Opens a file, reads it, may change it, and closes it.</summary>
    private async Task VisitAsync()
    {
        if (await OpenAsync() is { } file)
        {
            await UseAsync(file, random.Choose(Step.Read, Step.Lock));
            if (Process.Descriptors.Contains(file) && random.PerMille(500))
            {
                await UseAsync(file, Step.Write);
            }
            if (Process.Descriptors.Contains(file))
            {
                await file.CloseAsync();
            }
        }
    }

    private async Task CreateAsync(NameHistory name)
    {
        if (await Names.CreateAsync(name) is { } file)
        {
            await UseAsync(file, Step.Write);
        }
    }

    /// <summary>Writes to a new file. It may keep the lock, while the file gets its shared name.</summary>
    private async Task FillAsync(Descriptor file)
    {
        if (file.File.IsLocked && await file.LockAsync(isExclusive: true, 0, LastRecord, waits: false) != Errno.Ok)
        {
            return;
        }
        bool isChunked = file.File.Discipline != Discipline.Appends && random.PerMille(_scenario.ChunkedFilesPerMille);
        await (isChunked ? file.WriteAllAsync() : Task.CompletedTask);
        for (int i = random.Between(isChunked ? 0 : 1, 2); i > 0; i--)
        {
            await WriteAsync(file, 0, LastRecord);
        }
        await (random.PerMille(500) ? UnlockAsync(file) : Task.CompletedTask);
    }

    /// <summary>grep -r: reads the shared files of a directory in the order in which they are listed.</summary>
    private async Task SearchAsync()
    {
        string directory = random.Choose(["", .. tree.Directories]);
        foreach (string listed in await Process.SucceedAsync("list", directory,
            (calls, thread) => calls.ListAsync(thread, directory)))
        {
            string path = directory.Length == 0 ? listed : $"{directory}/{listed}";
            if (Array.Find(tree.Names, name => name.Path == path) is { } shared
                && await Process.OpenAsync(new SharedPath(shared), OpenFlags.ReadOnly) is { } file)
            {
                await ReadAsync(file, 0, LastRecord);
                await file.CloseAsync();
            }
        }
    }

    private async Task TransactAsync(Descriptor file)
    {
        bool hasRanges = file.File.Discipline == Discipline.RecordLocks && random.PerMille(500);
        int first = hasRanges ? random.Between(0, LastRecord) : 0;
        int last = hasRanges ? random.Between(first, LastRecord) : LastRecord;
        Errno status;
        do
        {
            status = await file.LockAsync(file.IsWritable && random.PerMille(700), first, last, random.PerMille(800));
        }
        while (status == Errno.EINTR && random.PerMille(700));
        if (status == Errno.Ok)
        {
            await UseLockAsync(file);
        }
    }

    /// <summary>Reads, writes and unlocks. It may pause in between: while its mount is idle, or for a lease.</summary>
    private async Task UseLockAsync(Descriptor file)
    {
        (int first, int last) = (file.Held!.First, file.Held.Last);
        await ReadAsync(file, first, last);
        if (random.PerMille(_scenario.IdlePerMille / 40))
        {
            await mount.Kernel.Scheduler.SleepAsync(LongPauseMicros);
        }
        for (int i = random.Below(4); i > 0 && (random.PerMille(600) || await turn()); i--)
        {
            if (file is { Held.IsExclusive: false, IsWritable: true, File.Discipline: Discipline.RecordLocks })
            {
                await file.LockAsync(isExclusive: true, first, last, waits: false);
            }
            await (file.Held!.IsExclusive && random.PerMille(800)
                ? WriteAsync(file, first, last) : ReadAsync(file, first, last));
        }
        await (random.PerMille(200) ? file.CloseAsync() : UnlockAsync(file));
    }

    private async Task UnlockAsync(Descriptor file)
    {
        if (file.Held is not null && await file.UnlockAsync() != Errno.Ok)
        {
            await file.CloseAsync();
        }
    }

    private Task ReadAsync(Descriptor file, int first, int last) => file.File.Discipline switch
    {
        Discipline.Appends => FollowAsync(file),
        _ when random.PerMille(_scenario.MapsPerMille) => LoadAsync(file, first, last),
        _ => file.ReadAsync(random.PerMille(700) ? first : random.Between(first, last), last,
            isSendfile: random.PerMille(_scenario.SendfilesPerMille)),
    };

    /// <summary>tail -f: reads again and again, while other calls refresh the kernel's size.</summary>
    private async Task FollowAsync(Descriptor file)
    {
        for (int i = file.Appends ? 1 : random.Choose(1, 8, 32); i > 0; i--)
        {
            await file.ReadAppendedAsync();
        }
    }

    private static async Task LoadAsync(Descriptor file, int first, int last)
    {
        for (int record = first; record <= last; record++)
        {
            await file.LoadAsync(record);
        }
    }

    /// <summary>Maps are written back in whole pages: programs store only with the whole file locked.</summary>
    private Task WriteAsync(Descriptor file, int first, int last)
    {
        int record = random.Between(first, last);
        bool mayChangeAll = first == 0 && last == LastRecord;
        return file.File switch
        {
            { Discipline: Discipline.Appends } => file.Appends ? file.WriteAsync(0) : Task.CompletedTask,
            _ when mayChangeAll && random.PerMille(_scenario.TruncationsPerMille) => file.TruncateAsync(record),
            _ when mayChangeAll && random.PerMille(_scenario.LargeWritesPerMille) => file.WriteAllAsync(),
            { IsLocked: true } when mayChangeAll && random.PerMille(_scenario.MapsPerMille) => file.StoreAsync(record),
            _ => file.WriteAsync(record),
        };
    }
}

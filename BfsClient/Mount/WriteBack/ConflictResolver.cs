using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>The outcome of a late change that the replicas refused in its original form.</summary>
internal enum Resolution
{
    /// <summary>It went to a conflict file.</summary>
    Diverted,

    /// <summary>It had no data, or was for a file without a name, and was left out.</summary>
    Skipped,

    /// <summary>No conflict file could be created for it, so it is saved for the next mount.</summary>
    Saved,
}

/// <param name="Path">Of the file that the change was for.</param>
/// <param name="Status">The replicas' last error.</param>
/// <param name="File">The file that does not have the change, if there is one.</param>
internal sealed record Conflict(Resolution Resolution, FileOp Op, string Path, Errno Status, FileHandle File)
{
    /// <summary>The conflict file's path.</summary>
    public string CopyPath { get; init; } = "";

    /// <summary>The conflict file, if it takes the place of <see cref="File"/>; else zero.</summary>
    public FileHandle Copy { get; init; }

    /// <summary>The conflict file lacks some of the content that the change builds on.</summary>
    public bool IsPartial { get; init; }

    /// <summary>The conflict file began as a copy, which may have another machine's changes.</summary>
    public bool IsMixed { get; init; }

    /// <summary>Of a rename: the last name of the file that it moves.</summary>
    public string SourceName { get; init; } = "";

    /// <summary>For the log and the status.</summary>
    public override string ToString() => Resolution switch
    {
        Resolution.Diverted when IsPartial =>
            $"{Path}: this machine's last writes are in {CopyPath}, without all of the content before them",
        Resolution.Diverted when IsMixed =>
            $"{Path}: this machine's last writes are in {CopyPath}, on top of the file's present content",
        Resolution.Diverted => $"{Path}: this machine's version is in {CopyPath}",
        Resolution.Skipped when Status is Errno.EOUTDATED or Errno.ENOENT or Errno.ESTALE or Errno.ENOTEMPTY =>
            $"{Path}: {Action} was skipped, because another machine had changed the file",
        Resolution.Skipped when Status is Errno.ECANCELED =>
            $"{Path}: {Action} was skipped, because the file may have changed, or be the last copy",
        Resolution.Skipped => $"{Path}: {Action} was skipped, because the drive refused it ({Status})",
        _ => $"{Path}: the drive refused this machine's version ({Status}); it is saved, and the next mount sends it",
    };

    private string Action => Op switch
    {
        FileOp.Unlink or FileOp.Rmdir => "its removal",
        FileOp.Rename => $"the rename of {SourceName} to this name",
        FileOp.Link => "a link under this name",
        _ when File != default => "a write to this file, which has no name any more,",
        _ => "a change of its attributes",
    };
}

/// <summary>
/// Alters a late change that the replicas have refused, and the later ones that depend on it, so that no data is lost
/// on either side (docs/reference/semantics.md, "Conflicts"). Resolving terminates, because each call either moves the
/// change to the next directory up its path, or voids it.
/// </summary>
internal sealed class ConflictResolver(ConflictFiles files)
{
    public EventQueue<Conflict> Conflicts { get; } = new();

    /// <summary>
    /// The changes for which no conflict file could be created, and those that depend on them, in order.
    /// </summary>
    public List<LateChange> Refused { get; } = [];

    /// <summary>A delivery begins.</summary>
    public void Begin() => files.Begin();

    /// <param name="pending">Begins with the refused change.</param>
    /// <returns>EIO if the replicas no longer serve this mount.</returns>
    public async ValueTask<Errno> ResolveAsync(Queue<LateChange> pending, Errno status)
    {
        LateChange change = pending.Peek();
        if (change.Before.IsNameless)
        {
            // A temporary file disappears with its last descriptor, so it gets no conflict file. Its program is told of
            // the lost write, if it still runs.
            change.IsVoid = true;
            if (change is { IsSaved: false, ChangesContent: true } && status != Errno.ESTALE)
            {
                Conflicts.Post(await DescribeAsync(Resolution.Skipped, change, status, change.File));
            }
        }
        else if (change.ChangesContent)
        {
            await DivertContentAsync(pending, status);
        }
        else if (change is { Target: not null, Exchanges: false, IsHeldBack: false } && !HasLostSource(change, status)
            && await files.NextPlaceAsync(change) is { } place)
        {
            change.FirstTarget ??= change.Target;
            change.Target = place;
            Protect(change);
        }
        else if (change.IsCreation)
        {
            await RefuseAsync(pending, change.Created, status);
        }
        else
        {
            await SkipAsync(pending, status);
        }
        return files.HasFailed ? Errno.EIO : Errno.Ok;
    }

    /// <param name="created">The file that it has created, if any.</param>
    public async ValueTask NoteExecutedAsync(LateChange change, FileHandle created, IEnumerable<LateChange> later)
    {
        if (change.IsVoid)
        {
            return;
        }
        if (change.IsCreation && created != change.Created)
        {
            foreach (LateChange next in later)
            {
                next.Redirect(change.Created, created);
            }
        }
        if (change.FirstTarget is { } first)
        {
            Follow(later, first, change.Target);
            Conflict conflict = await DescribeAsync(Resolution.Diverted, change, Errno.Ok, file: default);
            Conflicts.Post(conflict with { CopyPath = await files.PathOfAsync(change, change.Target) });
        }
    }

    /// <summary>
    /// Handles changes that an earlier mount has executed. That mount may not have saved the handles of the files that
    /// they created, which later changes need.
    /// </summary>
    public async ValueTask NoteExecutedEarlierAsync(IReadOnlyList<LateChange> executed, Queue<LateChange> later)
    {
        HashSet<FileHandle> needed = [.. later.SelectMany(next => next.Handles)];
        foreach (LateChange change in executed)
        {
            if (change is not { IsSaved: true, IsCreation: true, IsVoid: false } || !needed.Contains(change.Created)
                || await files.ExistsAsync(change, change.Created))
            {
                continue;
            }
            // A lookup finds the new file only for the last change: later ones may have renamed or replaced it.
            if (change == executed[^1] && await files.LookUpAsync(change, change.Target!) is { } created)
            {
                await NoteExecutedAsync(change, created, later);
            }
            else
            {
                KeepAllFiles(later);
            }
        }
    }

    /// <summary>
    /// Restricts changes that may have executed already, if another machine may have used this client's key since. They
    /// may only add files and names, and move or remove the names that they have added.
    /// </summary>
    public static void HoldBackUncertain(IEnumerable<LateChange> changes)
    {
        HashSet<Place> added = [];
        foreach (LateChange change in changes.Where(change => !change.IsVoid))
        {
            change.IsHeldBack |= change.Source is { } source ? change.Exchanges || !added.Remove(source)
                : change.Target is null;
            if (change.Op == FileOp.Rename)
            {
                change.ForbidReplacing();
            }
            if (change is { Target: { } target, IsHeldBack: false })
            {
                added.Add(target);
            }
        }
    }

    /// <summary>
    /// True if a rename still conflicts although its target is now a free name. Then its source has changed.
    /// </summary>
    private static bool HasLostSource(LateChange change, Errno status) =>
        change is { Op: FileOp.Rename, FirstTarget: not null } && status is Errno.EOUTDATED;

    private static void Protect(LateChange change)
    {
        if (change.Op == FileOp.Rename)
        {
            change.ForbidReplacing();
        }
        if (change.Target!.Directory != change.FirstTarget!.Directory)
        {
            change.MakePrivate();
        }
    }

    /// <summary>
    /// Updates the later changes that expect this mount's file under <paramref name="name"/>. The file has the name
    /// <paramref name="actual"/> instead, or none if that is null.
    /// </summary>
    private static void Follow(IEnumerable<LateChange> later, Place name, Place? actual)
    {
        foreach (LateChange next in later.Where(next => !next.IsVoid))
        {
            if (next.Target == name && actual is not null)
            {
                next.Target = actual;
            }
            else if (next.Target == name)
            {
                return;
            }
            else if (next.Source == name)
            {
                next.Source = actual ?? name;
                next.IsVoid = actual is null;
                if (actual is not null || next.Target is null)
                {
                    return;
                }
                // A rename of the missing name is void too, so its target is missing as well.
                name = next.Target;
            }
        }
    }

    private async ValueTask DivertContentAsync(Queue<LateChange> pending, Errno status)
    {
        LateChange change = pending.Peek();
        FileHandle file = change.File;
        if (change.Original is not null || await files.CreateCopyAsync(change) is not var (copy, place, isWhole))
        {
            await RefuseAsync(pending, file, status);
            return;
        }
        Conflict conflict = await DescribeAsync(Resolution.Diverted, change, status, file);
        string path = await files.PathOfAsync(change, place);
        foreach (LateChange next in pending.Where(next => next.Redirect(file, copy)))
        {
            next.Original = file;
        }
        if (status is not (Errno.EOUTDATED or Errno.ESTALE))
        {
            KeepAllFiles(pending);
        }
        bool isMixed = change.KeptBytes > 0;
        Conflicts.Post(conflict with { Copy = copy, CopyPath = path, IsPartial = !isWhole, IsMixed = isMixed });
    }

    /// <summary>
    /// Moves to <see cref="Refused"/> the first pending change, and all that depend on its file or on the names that
    /// they add. For a directory that includes the changes below it.
    /// </summary>
    private async ValueTask RefuseAsync(Queue<LateChange> pending, FileHandle file, Errno status)
    {
        if (files.HasFailed)
        {
            return;
        }
        LateChange change = pending.Peek();
        Conflict conflict = await DescribeAsync(Resolution.Saved, change, status, change.Original ?? file);
        change.Target = change.FirstTarget ?? change.Target;
        HashSet<FileHandle> missing = [file];
        HashSet<Place?> names = [];
        foreach (LateChange next in pending.Where(next => !next.IsVoid))
        {
            if (!names.Remove(next.Source) && next != change && !next.Handles.Any(missing.Contains))
            {
                names.Remove(next.Target);
                continue;
            }
            Refused.Add(Postpone(next));
            if (next.Target is not null)
            {
                names.Add(next.Target);
            }
            if (next.IsCreation)
            {
                missing.Add(next.Created);
            }
        }
        KeepAllFiles(pending);
        Conflicts.Post(conflict);
    }

    /// <summary>
    /// Voids a change, and returns a copy for the next mount. The copy cannot overwrite what this client writes until
    /// then.
    /// </summary>
    private static LateChange Postpone(LateChange change)
    {
        LateChange postponed = new(change.Encode(), change.BaseNanos)
        {
            Path = change.Path,
            IsHeldBack = change.IsHeldBack || change.ChangesContent,
        };
        if (change.Op == FileOp.Rename)
        {
            postponed.ForbidReplacing();
        }
        change.IsVoid = true;
        return postponed;
    }

    private async ValueTask SkipAsync(Queue<LateChange> pending, Errno status)
    {
        if (files.HasFailed)
        {
            return;
        }
        LateChange change = pending.Peek();
        change.IsVoid = true;
        if ((change.FirstTarget ?? change.Target) is { } name)
        {
            Follow(pending, name, actual: null);
            if (status is not (Errno.EOUTDATED or Errno.ENOENT or Errno.ESTALE or Errno.ECANCELED) || change.Exchanges)
            {
                KeepAllFiles(pending);
            }
        }
        // What was to be removed is gone already.
        if (change.Op != FileOp.ReleaseOrphan && !(change.IsRemoval && status is Errno.ENOENT or Errno.ESTALE))
        {
            Conflict conflict = await DescribeAsync(Resolution.Skipped, change, status, file: default);
            Conflicts.Post(conflict with { SourceName = await files.SourceNameOfAsync(change) });
        }
    }

    /// <summary>
    /// Keeps later changes from removing or replacing any file. A file lacks a name or content that its program relies
    /// on, so any other file may be the last copy of that data.
    /// </summary>
    private static void KeepAllFiles(IEnumerable<LateChange> later)
    {
        foreach (LateChange next in later)
        {
            next.IsHeldBack |= next.IsRemoval;
            if (next.Op == FileOp.Rename)
            {
                next.ForbidReplacing();
            }
        }
    }

    private async ValueTask<Conflict> DescribeAsync(Resolution resolution, LateChange change, Errno status,
        FileHandle file) => new(resolution, change.Op, await files.PathOfAsync(change), status, file);
}

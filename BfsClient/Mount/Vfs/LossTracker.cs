using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Tells programs and the kernel of acknowledged mutations that did not reach their file. Those in a conflict file are
/// no error. Those that are not on the drive at all give EIO: programs that have the file open get it from their next
/// close and fsync; otherwise the next one that syncs the file or opens it for writing does.
/// </summary>
internal sealed class LossTracker(InodeTable cached, OpenInodeTable open, FrontEndEvents frontEnd, BackgroundWork work)
{
    // The mutation counter after the last misprediction.
    private long _invalidatedAt = -1;

    public UnreportedLosses Unreported { get; } = new();

    /// <summary>Invalidates what is cached here and in the kernel, as it may rest on a wrong result.</summary>
    /// <param name="lost">The file or directory whose mutation was lost; null if only the result differed.</param>
    public void NoteMisprediction(FileHandle? lost)
    {
        if (lost is { } file)
        {
            NoteLoss(file);
        }
        if (_invalidatedAt == cached.LastMutation)
        {
            // No mutation since the last misprediction.
            return;
        }
        cached.InvalidateAll();
        _invalidatedAt = cached.LastMutation;
        foreach (OpenInode inode in open.All)
        {
            frontEnd.StaleAttributes.Post(inode.Handle);
        }
    }

    public void NoteLoss(FileHandle file)
    {
        Unreported.Add(file);
        if (open.Find(file) is { OpenCount: > 0 } inode)
        {
            Unreported.TakeForClose(file);
            inode.NoteLoss();
        }
    }

    public void OnConflict(Conflict conflict)
    {
        if (conflict.Resolution == Resolution.Saved
            || (conflict.Resolution == Resolution.Skipped && conflict.File != default))
        {
            NoteLoss(conflict.File);
        }
        if (conflict.Copy != default && open.Find(conflict.File) is { } inode)
        {
            inode.NoteConflict(conflict.Copy);
            // Windows drops no pages: they keep this mount's version until they are read again.
            if (frontEnd.Invalidations.Pending.HasReader)
            {
                work.Start(DropPagesAsync(inode, conflict.Copy));
            }
        }
        else if (conflict.File != default)
        {
            InvalidatePages(conflict.File);
        }
    }

    /// <summary>The kernel's pages of a file have writes that the file has not got.</summary>
    public void InvalidatePages(FileHandle file) => work.Start(frontEnd.Invalidations.PostAsync([file]));

    private async ValueTask DropPagesAsync(OpenInode inode, FileHandle conflictFile)
    {
        await frontEnd.Invalidations.PostAsync([inode.Handle]);
        inode.NotePagesDropped(conflictFile);
    }
}

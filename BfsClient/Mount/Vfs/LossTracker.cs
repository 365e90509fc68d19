using BfsClient.Mount.Async;
using BfsClient.Mount.Cache;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Tells programs and the kernel of acknowledged mutations that did not reach their file. A mutation that went to a
/// conflict file is not an error. One that is not on the drive at all gives EIO: at the next close and fsync of each
/// program that has the file open, or else to the next program that syncs the file or opens it for writing.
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

    /// <summary>Invalidates the kernel's pages of a file, because they hold writes that did not reach it.</summary>
    public void InvalidatePages(FileHandle file) => work.Start(frontEnd.Invalidations.PostAsync([file]));

    private async ValueTask DropPagesAsync(OpenInode inode, FileHandle conflictFile)
    {
        await frontEnd.Invalidations.PostAsync([inode.Handle]);
        inode.NotePagesDropped(conflictFile);
    }
}

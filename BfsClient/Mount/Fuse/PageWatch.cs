using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// The kernel serves memory maps, sendfile and splice from its pages and size without asking for attributes. So the
/// files that are open only for reading are checked every second, which costs no request while their leases hold. Files
/// with a local writer are skipped, because dropping a page may race with a write to it.
/// </summary>
/// <param name="later">Runs an action after about a second.</param>
internal sealed class PageWatch(FileOperations files, KernelView view, KernelPages pages, HandleTable handles,
    BackgroundWork work, Action<Action> later)
{
    private bool _isRunning;

    public void NoteOpened(OpenFile file)
    {
        if (!_isRunning && IsWatched(file))
        {
            _isRunning = true;
            later(Start);
        }
    }

    private bool IsWatched(OpenFile file) => !file.IsWritable && FileTypes.IsRegular(file.Attributes)
        && !file.Handle.IsOfSnapshot() && files.Cache.Validity.HasLease;

    private void Start() => work.Start(CheckAllAsync());

    /// <summary>One file after the other, so that a lost lease causes no burst of requests.</summary>
    private async ValueTask CheckAllAsync()
    {
        try
        {
            HashSet<FileHandle> written = [.. handles.All.Where(file => file.IsWritable).Select(file => file.Handle)];
            foreach (OpenFile file in handles.All.Where(f => IsWatched(f) && !written.Contains(f.Handle)).ToList())
            {
                await CheckAsync(file);
            }
        }
        finally
        {
            _isRunning = handles.All.Any(IsWatched);
            if (_isRunning)
            {
                later(Start);
            }
        }
    }

    private async ValueTask CheckAsync(OpenFile file)
    {
        if (file.Inode.OpenCount == 0
            || (file.Inode.Cached.TryGetLeased(out FileAttributes leased) && view.IsCurrent(leased)))
        {
            return;
        }
        Outcome<FileAttributes> current = await files.RevalidateAsync(file, call: null);
        if (!current.Failed && file.Inode.OpenCount > 0)
        {
            await pages.RefreshAsync(file, current);
        }
    }
}

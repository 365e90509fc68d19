using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Windows;

/// <summary>
/// Once a program has set a file's last write time through a handle, writes through that handle leave the time alone
/// ([MS-FSA] section 2.1.5.15.2). The replicas date every write, so the time is remembered here, shown in place of
/// theirs, and restored when the handle is flushed or closed.
/// </summary>
internal sealed class PinnedWriteTimes(FileOperations files, Caller caller)
{
    private readonly Dictionary<FileHandle, Kept> _kept = [];

    /// <summary>To be awaited right before a file's content is changed.</summary>
    public async ValueTask BeforeChangeAsync(FileHandle file, bool keepsTime)
    {
        if (!keepsTime)
        {
            Discard(file);
            return;
        }
        if (!_kept.ContainsKey(file) && await files.GetAttrAsync(caller, file) is { Failed: false } now)
        {
            _kept.TryAdd(file, new Kept(now.Value.MtimeNanos));
        }
        _kept.GetValueOrDefault(file)?.Changes += 1;
    }

    /// <summary>The attributes as they will be when the time is restored.</summary>
    public FileAttributes Apply(FileAttributes file) =>
        _kept.TryGetValue(file.Handle, out Kept? kept) ? file with { MtimeNanos = kept.Nanos } : file;

    public async ValueTask<Errno> RestoreAsync(FileHandle file)
    {
        if (!_kept.TryGetValue(file, out Kept? kept))
        {
            return Errno.Ok;
        }
        long changes = kept.Changes;
        var time = new AttributeChange(SetAttrMask.Mtime, 0, 0, 0, 0, 0, kept.Nanos);
        Errno error = (await files.SetAttrAsync(caller, file, time)).Error;
        // After a write in between the time has to be restored once more.
        if (_kept.GetValueOrDefault(file) == kept && kept.Changes == changes)
        {
            Discard(file);
        }
        // Only the owner sets times; another user's write succeeds regardless.
        return error == Errno.EPERM ? Errno.Ok : error;
    }

    /// <summary>The file's time was set again, and must not be restored.</summary>
    public void Discard(FileHandle file) => _kept.Remove(file);

    public void Clear() => _kept.Clear();

    private sealed class Kept(long nanos)
    {
        public long Nanos => nanos;

        public long Changes { get; set; }
    }
}

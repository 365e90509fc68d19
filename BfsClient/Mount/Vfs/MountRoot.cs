using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// The directory that is mounted, of the live drive or of a snapshot. A mount of a subdirectory follows its path, even
/// if another directory takes that path. So front ends await <see cref="RefreshAsync"/> before they resolve a path from
/// it.
/// </summary>
internal sealed class MountRoot(FileHandle handle)
{
    /// <summary>How long the path is taken to lead to the same directory.</summary>
    private const long TtlMicros = 1_000_000;

    private Func<ValueTask<FileHandle>>? _find;
    private Func<long> _nowMicros = () => 0;
    private long _validUntilMicros = long.MaxValue;
    private Latch? _refreshed;

    public FileHandle Handle { get; private set; } = handle;

    /// <summary>Another directory is mounted now.</summary>
    public EventQueue<Unit> Replacements { get; } = new();

    public bool IsCurrent => _nowMicros() < _validUntilMicros;

    /// <summary>The kernel's node identifiers are packed handles, except that the mounted directory's is 1.</summary>
    public FileHandle HandleOf(ulong node) => node == FileHandle.Root.Packed ? Handle : FileHandle.Unpack(node);

    /// <inheritdoc cref="HandleOf"/>
    public FileHandle NodeOf(FileHandle file) => file == Handle ? FileHandle.Root : file;

    /// <param name="find">Returns the directory to mount from now on.</param>
    public void Follow(Func<ValueTask<FileHandle>> find, Func<long> nowMicros)
    {
        _find = find;
        _nowMicros = nowMicros;
        _validUntilMicros = nowMicros() + TtlMicros;
    }

    /// <summary>A handle has turned out to be stale, which may be because the directory was replaced.</summary>
    public void Expire()
    {
        if (_find is not null)
        {
            _validUntilMicros = long.MinValue;
        }
    }

    /// <summary>Looks up the path again, unless <see cref="IsCurrent"/>. Concurrent callers share one walk.</summary>
    public ValueTask RefreshAsync() => IsCurrent ? default : _refreshed?.WaitAsync() ?? WalkAsync();

    private async ValueTask WalkAsync()
    {
        Latch refreshed = _refreshed = new Latch();
        try
        {
            FileHandle found = await _find!();
            _validUntilMicros = _nowMicros() + TtlMicros;
            if (found != Handle)
            {
                Handle = found;
                Replacements.Post(default);
            }
        }
        finally
        {
            _refreshed = null;
            refreshed.Set();
        }
    }
}

using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Files that have lost acknowledged mutations, until an fsync has reported the loss. A close reports it too, but does
/// not clear it: programs ignore errors of close, and the caller may be a child that merely inherited the descriptor.
/// </summary>
internal sealed class UnreportedLosses
{
    /// <summary>Beyond this many files every fsync fails, until the drive is mounted again.</summary>
    private const int MaxFiles = 1 << 20;

    // The value says whether a writer has been given the error for its close.
    private readonly Dictionary<ulong, bool> _files = new(HandleComparer.Instance);
    private bool _hasOverflowed;
    private bool _isDriveAffected;

    public void Add(FileHandle file)
    {
        _isDriveAffected = true;
        _hasOverflowed |= _files.Count == MaxFiles;
        if (!_hasOverflowed)
        {
            _files[file.Packed] = false;
        }
    }

    /// <summary>Whether a writer's close is to fail. True only for the first writer since the loss.</summary>
    public bool TakeForClose(FileHandle file)
    {
        bool isFirst = _files.TryGetValue(file.Packed, out bool isTaken) && !isTaken;
        if (isFirst)
        {
            _files[file.Packed] = true;
        }
        return isFirst;
    }

    /// <summary>A program that rewrites a file after its close has failed starts clean.</summary>
    public void NoteEmptied(FileHandle file)
    {
        if (_files.GetValueOrDefault(file.Packed))
        {
            _files.Remove(file.Packed);
        }
    }

    /// <summary>Whether an fsync of the file is to fail; true once for each loss.</summary>
    public bool TakeForSync(FileHandle file) => _files.Remove(file.Packed) || _hasOverflowed;

    /// <summary>The same for a sync of the whole drive.</summary>
    public bool TakeForDrive()
    {
        bool isAffected = _isDriveAffected;
        _isDriveAffected = false;
        return isAffected;
    }
}

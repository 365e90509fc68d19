using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Detects the copy-up of overlayfs, which creates a temporary file and sets its size and owner last. On local file
/// systems that keeps setuid, setgid and capabilities, while a program's chown clears them. FUSE sends the same request
/// for both (fuse_do_setattr), but only before a program's does the kernel read the capabilities (notify_change).
/// </summary>
internal sealed class CopyUpDetector
{
    // Open temporary files, and whether the last request on each set its mode or an extended attribute.
    private readonly Dictionary<FileHandle, bool> _tmpFiles = [];

    public void NoteTmpFile(FileHandle file) => _tmpFiles[file] = false;

    public void NoteClosed(FileHandle file) => _tmpFiles.Remove(file);

    /// <summary>The file's mode or an extended attribute is being set.</summary>
    public void NoteMetadataSet(FileHandle file) => Note(file, isMetadataSet: true);

    public void NoteCapabilitiesRead(FileHandle file) => Note(file, isMetadataSet: false);

    /// <summary>Whether a change of owner or size comes from an overlay.</summary>
    public bool IsCopyUp(FileHandle file) => _tmpFiles.GetValueOrDefault(file);

    private void Note(FileHandle file, bool isMetadataSet)
    {
        if (_tmpFiles.ContainsKey(file))
        {
            _tmpFiles[file] = isMetadataSet;
        }
    }
}

using BfsCore.FileProtocol;

namespace BfsClient.Fuse;

/// <summary>
/// An overlay copies a file up as one without a name, and gives that its size and owner last. On local file systems it
/// keeps setuid, setgid and capabilities then, while a program's chown takes them. FUSE sends the same request for
/// both (fuse_do_setattr), but only before a program's does the kernel ask for the capabilities (notify_change).
/// </summary>
internal sealed class CopyUpDetector
{
    // Open files that were made without a name: whether the last thing done to them gave them a mode or an attribute.
    private readonly Dictionary<FileHandle, bool> _tmpFiles = [];

    public void NoteTmpFile(FileHandle file) => _tmpFiles[file] = false;

    public void NoteClosed(FileHandle file) => _tmpFiles.Remove(file);

    /// <summary>It gets a mode, or an extended attribute.</summary>
    public void NoteMetadataSet(FileHandle file) => Note(file, isEndowed: true);

    public void NoteCapabilitiesRead(FileHandle file) => Note(file, isEndowed: false);

    /// <summary>Whether another owner or size comes from an overlay.</summary>
    public bool IsCopyUp(FileHandle file) => _tmpFiles.GetValueOrDefault(file);

    private void Note(FileHandle file, bool isEndowed)
    {
        if (_tmpFiles.ContainsKey(file))
        {
            _tmpFiles[file] = isEndowed;
        }
    }
}

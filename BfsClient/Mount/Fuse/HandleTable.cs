using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>Maps the kernel's file handles (fh) to open files.</summary>
internal sealed class HandleTable
{
    private readonly List<OpenFile?> _files = [null];
    private readonly Stack<int> _free = new();

    public int Count => _files.Count - 1 - _free.Count;

    public IEnumerable<OpenFile> All => _files.OfType<OpenFile>();

    /// <summary>A number for the file, never zero.</summary>
    public ulong Add(OpenFile file)
    {
        if (_free.TryPop(out int index))
        {
            _files[index] = file;
            return (ulong)index;
        }
        _files.Add(file);
        return (ulong)(_files.Count - 1);
    }

    public OpenFile? Find(ulong handle) => handle < (ulong)_files.Count ? _files[(int)handle] : null;

    /// <summary>The file, which may be used only if the reader is still <see cref="FuseReader.Ok"/>.</summary>
    public OpenFile Require(ulong handle, ref FuseReader reader)
    {
        OpenFile? file = Find(handle);
        reader.Require(file is not null, Errno.EBADF);
        return file!;
    }

    public OpenFile? Remove(ulong handle)
    {
        OpenFile? file = Find(handle);
        if (file is not null)
        {
            _files[(int)handle] = null;
            _free.Push((int)handle);
        }
        return file;
    }
}

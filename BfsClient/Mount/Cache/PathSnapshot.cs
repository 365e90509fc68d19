using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Cache;

/// <returns>Null if the name cannot be decrypted.</returns>
internal delegate byte[]? NameDecryption(FileHandle directory, EncryptionMark mark, ReadOnlyMemory<byte> stored);

/// <summary>The paths at which this mount last saw files, for the log. They may be stale.</summary>
internal sealed class PathSnapshot
{
    /// <summary>Deeper paths lose their beginning.</summary>
    private const int MaxDepth = 64;

    /// <summary>In directories that exceed this in all, only files that were looked up or created have names.</summary>
    private const int MaxDentries = 1 << 17;

    private readonly Dictionary<ulong, (ulong Parent, ReadOnlyMemory<byte> Name)> _parents =
        new(HandleComparer.Instance);

    private readonly Dictionary<ulong, EncryptionMark> _marks = new(HandleComparer.Instance);
    private readonly NameDecryption? _decrypt;

    public PathSnapshot(IEnumerable<CachedInode> files, NameDecryption? decrypt = null)
    {
        _decrypt = decrypt;
        int left = MaxDentries;
        foreach (CachedInode file in files)
        {
            if (file.Last.IsEncrypted && FileTypes.IsDirectory(file.Last))
            {
                _marks[file.Handle.Packed] = file.Last.Encryption;
            }
            if (file.LastDentries is { } dentries && dentries.Count <= left)
            {
                left -= dentries.Count;
                foreach (DentryCache.Entry entry in dentries.From(0))
                {
                    _parents[entry.Handle.Packed] = (file.Handle.Packed, entry.Name);
                }
            }
            // Dentries follow renames, but a directory that others change has none.
            if (file.LastName is var (directory, name))
            {
                _parents.TryAdd(file.Handle.Packed, (directory.Packed, name));
            }
        }
    }

    /// <summary>A path from the root of the drive.</summary>
    /// <param name="name">An entry of the directory; empty for the path of the file itself.</param>
    public string PathOf(FileHandle file, ReadOnlySpan<byte> name = default)
    {
        List<string> names = name.Length > 0 ? [TextOf(file.Packed, name.ToArray())] : [];
        ulong at = file.Packed;
        while (at != FileHandle.Root.Packed && names.Count < MaxDepth
            && _parents.TryGetValue(at, out (ulong Parent, ReadOnlyMemory<byte> Name) place))
        {
            names.Add(TextOf(place.Parent, place.Name));
            at = place.Parent;
        }
        if (at != FileHandle.Root.Packed)
        {
            names.Add(names.Count == 0 ? $"inode {file.Inode}" : "...");
        }
        names.Reverse();
        return (at == FileHandle.Root.Packed ? "/" : "") + string.Join('/', names);
    }

    private string TextOf(ulong directory, ReadOnlyMemory<byte> name) =>
        _marks.TryGetValue(directory, out EncryptionMark mark)
        && _decrypt?.Invoke(FileHandle.Unpack(directory), mark, name) is { } plain
            ? PrintableName.Of(plain) : PrintableName.Of(name.Span);
}

using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.Cache;

/// <summary>The paths at which this mount last saw files, for the log. They may be stale.</summary>
internal sealed class PathSnapshot
{
    /// <summary>Deeper paths lose their beginning.</summary>
    private const int MaxDepth = 64;

    /// <summary>In directories that exceed this in all, only files that were looked up or created have names.</summary>
    private const int MaxDentries = 1 << 17;

    private readonly Dictionary<ulong, (ulong Parent, ReadOnlyMemory<byte> Name)> _parents =
        new(HandleComparer.Instance);

    public PathSnapshot(IEnumerable<CachedInode> files)
    {
        int left = MaxDentries;
        foreach (CachedInode file in files)
        {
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
        List<string> names = name.Length > 0 ? [PrintableName.Of(name)] : [];
        ulong at = file.Packed;
        while (at != FileHandle.Root.Packed && names.Count < MaxDepth
            && _parents.TryGetValue(at, out (ulong Parent, ReadOnlyMemory<byte> Name) place))
        {
            names.Add(PrintableName.Of(place.Name.Span));
            at = place.Parent;
        }
        if (at != FileHandle.Root.Packed)
        {
            names.Add(names.Count == 0 ? $"inode {file.Inode}" : "...");
        }
        names.Reverse();
        return (at == FileHandle.Root.Packed ? "/" : "") + string.Join('/', names);
    }
}

using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Cache;

/// <summary>One name of a path.</summary>
/// <param name="Mark">The directory's encryption mark.</param>
/// <param name="Name">As it is stored; empty if unknown.</param>
internal sealed record PathStep(FileHandle Directory, EncryptionMark Mark, byte[] Name);

/// <summary>The paths at which this mount last saw files, for conflict files. They may be stale.</summary>
internal sealed class PathSnapshot
{
    /// <summary>Deeper paths lose their beginning.</summary>
    private const int MaxDepth = 64;

    /// <summary>
    /// The most dentries that are copied. In further directories, only files that were looked up or created have names.
    /// </summary>
    private const int MaxDentries = 1 << 17;

    private readonly Dictionary<ulong, (ulong Parent, ReadOnlyMemory<byte> Name)> _parents =
        new(HandleComparer.Instance);

    private readonly Dictionary<ulong, EncryptionMark> _marks = new(HandleComparer.Instance);
    private readonly FileHandle _top;

    /// <param name="top">The directory that is mounted.</param>
    public PathSnapshot(IEnumerable<CachedInode> files, FileHandle top)
    {
        _top = top;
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
            // Prefer dentries, which follow renames. But a directory that other mounts change has none cached.
            if (file.LastName is var (directory, name))
            {
                _parents.TryAdd(file.Handle.Packed, (directory.Packed, name));
            }
        }
    }

    /// <summary>The steps to a file, the last one first.</summary>
    /// <param name="mark">The file's.</param>
    public PathStep[] StepsTo(FileHandle file, in EncryptionMark mark) =>
        _parents.TryGetValue(file.Packed, out (ulong Parent, ReadOnlyMemory<byte> Name) place)
            ? StepsTo(FileHandle.Unpack(place.Parent), place.Name.ToArray(), mark) : [StepFromTop(mark)];

    /// <summary>
    /// The steps to a name, the last one first. They always reach the top directory, even if steps in between are
    /// unknown.
    /// </summary>
    /// <param name="mark">Of any file in the same encrypted directory.</param>
    public PathStep[] StepsTo(FileHandle directory, byte[] name, in EncryptionMark mark)
    {
        List<PathStep> steps = [StepIn(directory.Packed, name)];
        ulong at = directory.Packed;
        while (at != FileHandle.Root.Packed && steps.Count < MaxDepth
            && _parents.TryGetValue(at, out (ulong Parent, ReadOnlyMemory<byte> Name) place))
        {
            steps.Add(StepIn(place.Parent, place.Name.ToArray()));
            at = place.Parent;
        }
        PathStep top = StepFromTop(mark);
        if (!steps.Exists(step => step.Directory == top.Directory))
        {
            steps.Add(top);
        }
        return [.. steps];
    }

    private PathStep StepIn(ulong directory, byte[] name) =>
        new(FileHandle.Unpack(directory), _marks.GetValueOrDefault(directory), name);

    /// <summary>
    /// A step without a name in the top directory: for an encrypted file the root with its keyring, else the mounted
    /// directory.
    /// </summary>
    private PathStep StepFromTop(EncryptionMark mark) => StepIn(_marks
        .Where(known => known.Value.IsRoot && known.Value.SharesKeysWith(mark)
            && !FileHandle.Unpack(known.Key).IsOfSnapshot())
        .Select(known => known.Key).FirstOrDefault(_top.Packed), []);
}

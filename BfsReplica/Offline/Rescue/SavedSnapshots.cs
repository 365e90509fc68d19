using System.Text;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;

namespace BfsReplica.Offline.Rescue;

/// <param name="Name">Printable.</param>
internal sealed record SavedSnapshot(string Name, Snapshot Entry);

/// <summary>The snapshots that can be read in a drive whose tables may hold anything.</summary>
internal sealed class SavedSnapshots
{
    private const int MaxSuggested = 5;

    private readonly Volume _volume;
    private readonly List<SavedSnapshot> _all = [];

    /// <param name="isDamagedAt">Whether the page at an offset of the region fails its digest.</param>
    public SavedSnapshots(Volume volume, Func<long, bool> isDamagedAt)
    {
        _volume = volume;
        ref readonly SnapshotState state = ref volume.Super.Snapshots;
        AreTablesDamaged = IsDamaged(state.Catalog, isDamagedAt) || IsDamaged(state.Versions, isDamagedAt);
        for (int place = 0; place < volume.Catalog.Count; place++)
        {
            try
            {
                if (volume.Catalog[place] is { Id: not 0, IsReadable: true } snapshot)
                {
                    _all.Add(new SavedSnapshot(PrintableName.Of(snapshot.Name), snapshot));
                }
            }
            catch (Exception e) when (DriveView.IsOfInvalidStructure(e))
            {
                AreTablesDamaged = true;
            }
        }
    }

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<SavedSnapshot> All => _all;

    /// <summary>Snapshots may then be missing, or read pages of another time.</summary>
    public bool AreTablesDamaged { get; }

    public SavedSnapshot? TryFind(string name)
    {
        byte[] bytes = Encoding.UTF8.GetBytes(name);
        return _all.FindLast(snapshot => snapshot.Entry.Name.SequenceEqual(bytes));
    }

    /// <exception cref="OfflineException">There is none.</exception>
    public SavedSnapshot Find(string name) => TryFind(name) ?? throw new OfflineException(
        $"this replica has no snapshot \"{name}\"" + (AreTablesDamaged ? " in its damaged list" : "")
        + (_all.Count == 0 ? ", nor any other; without --snapshot the live files are rescued"
            : $"; its latest are {string.Join(", ", _all.TakeLast(MaxSuggested).Select(other => other.Name))}, "
                + "and \"bfs fsck\" lists all"));

    private bool IsDamaged(in SystemFile table, Func<long, bool> isDamagedAt)
    {
        HashSet<long> indirect = [];
        bool isDamaged = false;
        _volume.SystemMap(Reach.Wide).Visit(table.Map, (block, levels, _) =>
        {
            isDamaged = isDamaged || !_volume.Layout.HasBlock(block) || (levels > 0 && !indirect.Add(block))
                || isDamagedAt(_volume.OffsetOf(block));
            return !isDamaged;
        });
        return isDamaged;
    }
}

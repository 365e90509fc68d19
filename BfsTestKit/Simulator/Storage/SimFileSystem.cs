namespace BfsSim.Storage;

/// <summary>
/// One directory on a disk with a write cache. A process crash loses nothing. A power failure preserves synced data and
/// any subset of the rest: each sector, file length and name reverts to its own point in time, so writes are torn and
/// reordered. Syncing a file does not make its name durable.
/// </summary>
internal sealed class SimFileSystem(SimRandom random)
{
    private const int NoSpace = 28;

    private readonly SortedDictionary<string, SimFile> _names = new(StringComparer.Ordinal);
    private readonly List<(long Stamp, string Name, SimFile? Before)> _renames = [];

    /// <summary>Since when syncs are acknowledged and not done; null on an honest disk.</summary>
    private long? _liesSince;
    private long _boots;

    /// <summary>Counts the changes, and so orders them.</summary>
    public long Stamp { get; private set; }

    /// <summary>Changes whenever more is durable.</summary>
    public long Syncs { get; private set; }

    /// <summary>Changes whenever something that was durable may be gone.</summary>
    public long Losses { get; private set; }

    public Guid BootId => new((int)_boots + 1, 0, 0, new byte[8]);

    /// <summary>Bytes that can still be allocated; null for unlimited.</summary>
    public long? FreeBytes { get; set; }

    /// <summary>Another program immediately takes any freed space.</summary>
    public bool StaysFull { get; set; }

    /// <summary>
    /// Syncs do nothing, and a power failure takes the disk back to any moment since this was set. When it is reset,
    /// everything is durable.
    /// </summary>
    public bool Lies
    {
        get => _liesSince is not null;
        set
        {
            bool lied = Lies;
            _liesSince = value ? _liesSince ?? Stamp : null;
            if (lied && !value)
            {
                SyncAll();
            }
        }
    }

    public long NextStamp() => ++Stamp;

    public SimFile? Find(string name) => _names.GetValueOrDefault(name);

    /// <summary>The file that has the name if every unsynced change is lost.</summary>
    public SimFile? FindDurable(string name) =>
        _renames.FindIndex(rename => rename.Name == name) is >= 0 and var first ? _renames[first].Before : Find(name);

    /// <param name="file">Null removes the name.</param>
    public void Link(string name, SimFile? file)
    {
        _renames.Add((NextStamp(), name, Find(name)));
        SetName(name, file);
    }

    /// <param name="through">Later changes are not covered.</param>
    public void Sync(SimFile file, long through)
    {
        if (!Lies)
        {
            file.Sync(through);
            Syncs++;
        }
    }

    public void SyncNames()
    {
        if (!Lies)
        {
            _renames.Clear();
            Syncs++;
        }
    }

    /// <summary>For a name that stands for a file in another directory.</summary>
    public void SyncName(string name) => _renames.RemoveAll(rename => !Lies && rename.Name == name);

    /// <summary>Everything is durable, as after a long time.</summary>
    public void SyncAll()
    {
        foreach (SimFile file in _names.Values)
        {
            file.Sync(long.MaxValue);
        }
        _renames.Clear();
        Syncs++;
    }

    public void Allocate(long bytes) =>
        FreeBytes = FreeBytes < bytes ? throw new IOException("No space left on device", NoSpace) : FreeBytes - bytes;

    public void Release(long bytes) => FreeBytes += StaysFull ? 0 : bytes;

    public void FailPower(PowerLoss loss)
    {
        long? moment = loss switch
        {
            _ when _liesSince is { } since => since + random.Below(Stamp - since + 1),
            PowerLoss.None => Stamp,
            PowerLoss.All => 0,
            _ => random.PerMille(200) ? DrawMoment() : null,
        };
        SimFile[] files = [.. _names.Values.Concat(_renames.Select(r => r.Before).OfType<SimFile>()).Distinct()];
        foreach (SimFile file in files)
        {
            file.LoseChanges(moment is { } all ? _ => all : DrawMoments());
        }
        foreach (var history in _renames.GroupBy(rename => rename.Name))
        {
            long kept = moment ?? DrawMoment();
            foreach ((_, string name, SimFile? before) in history.Where(rename => rename.Stamp > kept).Take(1))
            {
                SetName(name, before);
            }
        }
        _renames.Clear();
        _liesSince = Lies ? Stamp : null;
        _boots++;
        Losses++;
    }

    /// <summary>Removes files durably.</summary>
    public void Remove(Func<string, bool> isRemoved)
    {
        _renames.RemoveAll(rename => isRemoved(rename.Name));
        foreach (string name in _names.Keys.Where(isRemoved).ToList())
        {
            _names.Remove(name);
        }
        Losses++;
    }

    /// <summary>Copies another machine's files as its processes see them, with the same boot ID.</summary>
    public void CopyFrom(SimFileSystem other)
    {
        Remove(_ => true);
        foreach ((string name, SimFile file) in other._names)
        {
            _names[name] = file.CopyTo(this);
        }
        _boots = other._boots;
    }

    private void SetName(string name, SimFile? file)
    {
        if (file is null)
        {
            _names.Remove(name);
        }
        else
        {
            _names[name] = file;
        }
    }

    /// <summary>Before all unsynced changes, after them, or among the latest.</summary>
    private long DrawMoment() => random.Choose(0, Stamp, Stamp, Stamp - random.Below(1L << random.Between(1, 9)));

    /// <summary>A moment for each sector of a file, the same for all sectors of a sector, a page or the file.</summary>
    private Func<long, long> DrawMoments()
    {
        long together = random.Choose(1, SimFile.PageBytes / SimFile.SectorBytes, int.MaxValue);
        var moments = new Dictionary<long, long>();
        return sector =>
        {
            long group = sector < 0 ? sector : sector / together;
            return moments.TryGetValue(group, out long moment) ? moment : moments[group] = DrawMoment();
        };
    }
}

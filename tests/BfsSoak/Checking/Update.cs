namespace BfsSoak.Checking;

/// <summary>An entry and its place in the history.</summary>
internal sealed record Line(int Number, Entry Entry);

/// <summary>What a mount is allowed in one round.</summary>
[Flags]
internal enum Excuse
{
    None = 0,

    /// <summary>It is away for long, and may lose its locks, the writes under them, and open removed files.</summary>
    CutOff = 1,

    /// <summary>Any write may fail, and removed files may be freed.</summary>
    Full = 2,

    /// <summary>Its relay is killed or its client revoked.</summary>
    Doomed = 4,

    /// <summary>Its client may act as some users only, and cannot link the files of others.</summary>
    Guest = 8,
}

/// <summary>A mount during one round.</summary>
internal sealed class MountState
{
    public Excuse Excuses { get; set; }

    public bool Has(Excuse any) => (Excuses & any) != 0;
}

/// <summary>What a read is entitled to see.</summary>
/// <param name="Opened">Before the call that opened its descriptor.</param>
/// <param name="Locked">When its lock was acquired; null if it has none.</param>
/// <param name="Began">Its program's last line before its call.</param>
internal sealed record Viewpoint(MountState Mount, Line Opened, Line? Locked, int Began);

/// <summary>A write, an append or a rename, and the moments from which the manual promises it to readers.</summary>
internal sealed class Update(MountState mount, Line began, string version)
{
    public MountState Mount => mount;

    public Line Began => began;

    public string Version => version;

    /// <summary>The first line that shows that its call has succeeded.</summary>
    public Line? Returned { get; set; }

    /// <summary>Its lock was about to be released.</summary>
    public Line? Released { get; set; }

    /// <summary>close, fsync, msync or rename has succeeded.</summary>
    public Line? Flushed { get; set; }

    /// <summary>It takes effect before all updates that begin after this line, or never.</summary>
    public int Settled { get; private set; } = int.MaxValue;

    /// <summary>Another mount got its lock at this line, before it began: it must never take effect.</summary>
    public Line? Fenced { get; init; }

    public void Settle(Line line) => Settled = Math.Min(Settled, line.Number);

    public bool Precedes(Update other) =>
        Settled < other.Began.Number || (mount == other.Mount && Returned?.Number < other.Began.Number);

    /// <summary>Why the reader must see this update or a later one; null if it need not.</summary>
    public Finding? PromiseTo(Viewpoint view)
    {
        if (mount.Has(Excuse.Doomed | Excuse.Full))
        {
            return null;
        }
        if (Flushed?.Number < view.Opened.Number)
        {
            return Promise("was flushed before this open", Flushed, view.Opened);
        }
        // Without a flush, a mount that was cut off may have lost it with its lock.
        bool sure = !mount.Has(Excuse.CutOff);
        Line? end = sure ? Released ?? Flushed : Flushed;
        if (end is not null && end.Number < view.Locked?.Number)
        {
            return Promise("was written before this lock", end, view.Locked);
        }
        return sure && mount == view.Mount && (Returned?.Number <= view.Began || began.Number == view.Began)
            ? Promise("was written on this mount") : null;
    }

    private Finding Promise(string why, params Line[] lines) =>
        new($"version {version} {why}", [began.Entry, .. lines.Select(line => line.Entry)]);
}

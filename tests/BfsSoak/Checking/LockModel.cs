namespace BfsSoak.Checking;

/// <summary>
/// A program's lock. The history has it from after its grant until before its release, so two that overlap there
/// were really held at once.
/// </summary>
internal sealed class LockModel(MountState mount, Line requested)
{
    public const string Exclusive = "exclusive";

    private readonly int _first = requested.Entry.Number(1);
    private readonly int _end = requested.Entry.Number(1) + requested.Entry.Number(2);
    private readonly bool _exclusive = requested.Entry.Word(3) == Exclusive;

    public MountState Mount => mount;

    public Line Requested => requested;

    public Line? Granted { get; set; }

    /// <summary>Where another mount got a lock that conflicts with it.</summary>
    public Line? Lost { get; private set; }

    public List<Update> Writes { get; } = [];

    /// <summary>
    /// Its holder sees what was released before this. A mount that is cut off may hear of a grant when it has lost it.
    /// </summary>
    public Line? ValidFrom => Granted is not null && mount.Has(Excuse.CutOff) ? requested : Granted;

    public bool ConflictsWith(LockModel other) => Granted is not null && other.Granted is not null
        && requested.Entry.Subject == other.Requested.Entry.Subject && (_exclusive || other._exclusive)
        && _first < other._end && other._first < _end;

    public void Lose(Line line)
    {
        Lost ??= line;
        Writes.ForEach(write => write.Settle(line));
    }
}

namespace BfsCore.Messages.Misbehavior;

/// <summary>One witness' accusations: at most one for each replica and offense.</summary>
internal sealed class AccusationTally(int n)
{
    /// <summary>Allocated at the first accusation.</summary>
    private Accusation[] _entries = [];

    /// <summary>Increases with every change.</summary>
    public long Changes { get; private set; }

    public void Add(ReplicaInfo accused, Offense offense, long count, long nowNanos)
    {
        uint keyTag = Accusation.KeyTagOf(accused);
        ref Accusation entry = ref EntryOf(accused.Id.Value, offense);
        entry = entry.Count == 0 || entry.KeyTag != keyTag || entry.HasExpired(nowNanos)
            ? new Accusation(accused.Id.Value, keyTag, offense, count, nowNanos, nowNanos)
            : entry with { Count = entry.Count + count, LastNanos = nowNanos, IsRestored = false };
        Changes++;
    }

    /// <summary>Replaces the entry for this replica and offense.</summary>
    public void Set(in Accusation accusation)
    {
        EntryOf(accusation.Accused, accusation.Offense) = accusation;
        Changes++;
    }

    /// <summary>Those that have not expired, by offense and then by replica.</summary>
    public IReadOnlyList<Accusation> Current(long nowNanos) => _entries.Length == 0 ? []
        : [.. _entries.Where(entry => entry.Count > 0 && !entry.HasExpired(nowNanos))];

    private ref Accusation EntryOf(int accused, Offense offense)
    {
        if (_entries.Length == 0)
        {
            _entries = new Accusation[n * Offenses.Count];
        }
        return ref _entries[((int)offense * n) + accused];
    }
}

using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// The locks that programs on this machine hold on one file, by the rules of fcntl(2) and flock(2): an owner's new lock
/// replaces its earlier ones where they overlap. Immutable, so that a refused set can be discarded.
/// </summary>
internal sealed class ProgramLocks(IReadOnlyList<FileLock> held)
{
    public static readonly ProgramLocks None = new([]);

    /// <summary>Sorted by first byte.</summary>
    public IReadOnlyList<FileLock> Held => held;

    /// <summary>The first conflicting lock of another owner, as F_GETLK reports it.</summary>
    public FileLock? FindConflict(FileLock wanted)
    {
        foreach (FileLock other in held)
        {
            if (other.Owner != wanted.Owner && wanted.ConflictsWith(other))
            {
                return other;
            }
        }
        return null;
    }

    /// <summary>Whether the owner holds any lock of flock(2), or any of fcntl(2).</summary>
    public bool HasOwner(ulong owner, bool ofWhole) => held.Any(l => l.Owner == owner && l.OfWhole == ofWhole);

    /// <summary>Whether a request is an unlock, or turns an exclusive lock of its owner into a shared one.</summary>
    public bool IsWeakenedBy(FileLock wanted) => wanted.Kind == LockKind.None
        || (wanted.Kind == LockKind.Shared && held.Any(l => l.Owner == wanted.Owner && wanted.ConflictsWith(l)));

    /// <summary>The set after a lock, or after an unlock with <see cref="LockKind.None"/>.</summary>
    public ProgramLocks With(in FileLock wanted)
    {
        var locks = new List<FileLock>();
        FileLock whole = wanted;
        foreach (FileLock old in held)
        {
            if (old.Owner != wanted.Owner || old.OfWhole != wanted.OfWhole || !Touch(old, wanted))
            {
                locks.Add(old);
            }
            else if (old.Kind == wanted.Kind)
            {
                // Adjacent locks of one kind merge.
                whole = whole with { First = Math.Min(whole.First, old.First), Last = Math.Max(whole.Last, old.Last) };
            }
            else
            {
                if (old.First < wanted.First)
                {
                    locks.Add(old with { Last = Math.Min(old.Last, wanted.First - 1) });
                }
                if (old.Last > wanted.Last)
                {
                    locks.Add(old with { First = Math.Max(old.First, wanted.Last + 1) });
                }
            }
        }
        if (wanted.Kind != LockKind.None)
        {
            locks.Add(whole);
        }
        // The replicas report the locks to other machines in this order too.
        locks.Sort(static (a, b) => a.First.CompareTo(b.First));
        return new ProgramLocks(locks);
    }

    /// <summary>Whether they overlap or are adjacent.</summary>
    private static bool Touch(in FileLock a, in FileLock b) =>
        (a.First == 0 || a.First - 1 <= b.Last) && (b.First == 0 || b.First - 1 <= a.Last);
}

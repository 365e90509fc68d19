using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>A lock of a program on a part of a file, or with flock(2) on the whole.</summary>
/// <param name="Owner">As the kernel numbers those who lock.</param>
/// <param name="First">The first byte.</param>
/// <param name="Last">The last byte.</param>
/// <param name="Pid">Who asked for it.</param>
public readonly record struct FileLock(LockKind Kind, bool OfWhole, ulong Owner, ulong First, ulong Last, uint Pid = 0)
{
    /// <summary>Whether another lock, of whomever, keeps this one from being held.</summary>
    public bool ConflictsWith(in FileLock other) =>
        OfWhole == other.OfWhole && First <= other.Last && other.First <= Last
            && (Kind == LockKind.Exclusive || other.Kind == LockKind.Exclusive);
}

/// <summary>
/// The locks that programs of this machine hold on one file, by the rules of fcntl(2) and flock(2): an owner's new lock
/// takes the place of its earlier ones where they overlap. Never changed, so that it can be given up before it counts.
/// </summary>
internal sealed class ProgramLocks(IReadOnlyList<FileLock> held)
{
    public static readonly ProgramLocks None = new([]);

    /// <summary>By their first bytes.</summary>
    public IReadOnlyList<FileLock> Held => held;

    /// <summary>
    /// The lock of another owner that keeps this one from being held, and begins first: fcntl(2) tells of that one.
    /// </summary>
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

    /// <summary>
    /// The locks as they are when the owner has this one; with <see cref="LockKind.None"/>, none there.
    /// </summary>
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
                // Neighbours of a kind become one.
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
        // Also for programs elsewhere, whom the replicas tell of them in this order.
        locks.Sort(static (a, b) => a.First.CompareTo(b.First));
        return new ProgramLocks(locks);
    }

    /// <summary>Whether they overlap, or one begins where the other ends.</summary>
    private static bool Touch(in FileLock a, in FileLock b) =>
        (a.First == 0 || a.First - 1 <= b.Last) && (b.First == 0 || b.First - 1 <= a.Last);
}

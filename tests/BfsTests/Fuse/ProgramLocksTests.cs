using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>Locks on parts of a file, against a model that has them byte by byte.</summary>
public sealed class ProgramLocksTests
{
    private const int Bytes = 24;
    private const int Owners = 3;

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Each_byte_is_locked_as_its_owner_said_last(ulong seed)
    {
        var random = new SimRandom(seed);
        var model = new LockKind[Owners, Bytes];
        ProgramLocks locks = ProgramLocks.None;
        for (int i = 0; i < 5000; i++)
        {
            int first = random.Below(Bytes), last = first + random.Below(Bytes - first), owner = random.Below(Owners);
            var wanted = new FileLock((LockKind)random.Below(3), OfWhole: false, (ulong)owner, (ulong)first,
                (ulong)last);
            bool excluded = wanted.Kind != LockKind.None && Enumerable.Range(first, last - first + 1).Any(at =>
                Enumerable.Range(0, Owners).Any(o => o != owner && model[o, at] != LockKind.None
                    && (model[o, at] == LockKind.Exclusive || wanted.Kind == LockKind.Exclusive)));
            Assert.Equal(excluded, wanted.Kind != LockKind.None && locks.FindConflict(wanted) is not null);
            if (excluded)
            {
                continue;
            }
            locks = locks.With(wanted);
            for (int at = first; at <= last; at++)
            {
                model[owner, at] = wanted.Kind;
            }
            Assert.Equal(Runs(model), locks.Held.Select(h => (h.Owner, h.First, h.Last, h.Kind)).Order());
        }
    }

    /// <summary>Neighbours of one kind are one lock.</summary>
    private static IEnumerable<(ulong Owner, ulong First, ulong Last, LockKind Kind)> Runs(LockKind[,] model)
    {
        var runs = new List<(ulong, ulong, ulong, LockKind)>();
        for (int owner = 0; owner < Owners; owner++)
        {
            for (int first = 0, next; first < Bytes; first = next)
            {
                for (next = first; next < Bytes && model[owner, next] == model[owner, first]; next++)
                {
                }
                if (model[owner, first] != LockKind.None)
                {
                    runs.Add(((ulong)owner, (ulong)first, (ulong)next - 1, model[owner, first]));
                }
            }
        }
        return runs.Order();
    }

    [Fact]
    public void The_first_conflicting_lock_in_the_file_is_reported()
    {
        var later = new FileLock(LockKind.Exclusive, OfWhole: false, Owner: 1, 10, 19);
        FileLock earlier = later with { Kind = LockKind.Shared, First = 1, Last = 4 };
        ProgramLocks locks = ProgramLocks.None.With(later).With(earlier);
        Assert.Equal(earlier, locks.FindConflict(later with { Owner = 2, First = 0 }));
        Assert.Equal(later, locks.FindConflict(later with { Owner = 2, First = 5 }));
    }

    [Fact]
    public void Locks_of_flock_and_of_fcntl_do_not_know_each_other()
    {
        var whole = new FileLock(LockKind.Exclusive, OfWhole: true, Owner: 1, 0, ulong.MaxValue);
        ProgramLocks locks = ProgramLocks.None.With(whole);
        Assert.Null(locks.FindConflict(whole with { OfWhole = false, Owner = 2 }));
        Assert.Equal(whole, locks.FindConflict(whole with { Kind = LockKind.Shared, Owner = 2 }));
        Assert.Single(locks.With(whole with { OfWhole = false, Kind = LockKind.None }).Held);
    }
}

using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore.FileProtocol;
using BfsSim;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>
/// A mount that requests, uses and returns the delegation: it never believes to hold it when the state says otherwise,
/// and lags the state by no more than the operations in flight.
/// </summary>
public sealed class DelegationHolderTests : IDisposable
{
    private readonly LeasingService _service = new() { StepNanos = 1000, Holds = true };
    private readonly ManualTimers _timers;
    private readonly Delegation _delegation;
    private readonly MutationQueue _queue;

    public DelegationHolderTests()
    {
        _timers = new ManualTimers(() => _service.TimeNanos);
        _service.Pass(TimeSpan.FromHours(1));
        Credentials root = new(0, 0, []);
        _queue = new MutationQueue(_service, root, _timers.After);
        InodeTable inodes = new(new Validity(_service, 0, () => 0), new DataCache(0), maxInodes: 64);
        _delegation = new Delegation(_service, _service, root, _queue, inodes, () => _service.TimeNanos / 1000,
            _timers.After);
    }

    public void Dispose() => _service.Dispose();

    /// <summary>Another mount gets nothing but that the drive must be recalled first.</summary>
    private bool OthersWait =>
        Others(TestVolume.Operation(FileOp.GetAttr, (ref WireWriter w) =>
        w.Handle(FileHandle.Root))) == Errno.EDELEGATED;

    private Errno Others(byte[] operation) => (Errno)BitConverter.ToInt32(_service.Execute(operation, own: false));

    private Errno Recall() => Others(new Credentials(0, 0, []).Encode(FileOp.Recall));

    private void Use(int times)
    {
        LeasingService.RunContinuationsHere();
        for (int i = 0; i < times; i++)
        {
            _delegation.Use();
        }
    }

    private void CompleteAll(SimRandom random)
    {
        for (int i = 0; i < 20; i++)
        {
            _service.CompleteInAnyOrder(random);
            _service.Pass(TimeSpan.FromMilliseconds(1));
            _timers.Run();
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    public void What_the_mount_believes_to_have_it_has_whatever_overtakes_what(ulong seed)
    {
        var random = new SimRandom(seed);
        int held = 0;
        for (int i = 0; i < 20_000; i++)
        {
            switch (random.Below(100))
            {
                case < 40:
                    Change();
                    break;
                case < 80 when _service.Outstanding > 0:
                    _service.Advance(random);
                    break;
                case < 97:
                    _service.Pass(TimeSpan.FromMilliseconds(random.Below(10)));
                    _timers.Run();
                    break;
                case 97:
                    Recall();
                    break;
                case 98:
                    _service.Pass(TimeSpan.FromSeconds(random.Below(12)));
                    break;
                default:
                    _service.MayBeKept = random.PerMille(800);
                    _service.Break();
                    break;
            }
            held += _delegation.Holds(FileHandle.Root) ? 1 : 0;
            Assert.True(!_delegation.Holds(FileHandle.Root) || OthersWait);
        }
        Assert.InRange(held, 200, 19_000);
        CompleteAll(random);
        Recall();
        CompleteAll(random);
        Assert.False(OthersWait);
    }

    /// <summary>As a program on the mount, which waits for nothing if it has the delegation.</summary>
    private void Change()
    {
        LeasingService.RunContinuationsHere();
        if (_delegation.IsHeld && _delegation.TryTakeInode(out FileHandle inode))
        {
            _queue.Add(0, _delegation.Clock.Next(), default,
                new OpaqueMutation(FileOp.ReleaseOrphan, new Credentials(0, 0, []), inode, []));
        }
        _delegation.Use();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_unmount_leaves_nothing_that_others_have_to_wait_for(bool isAsking)
    {
        LeasingService.RunContinuationsHere();
        var random = new SimRandom(1);
        Use(4);
        if (!isAsking)
        {
            CompleteAll(random);
            Assert.True(_delegation.IsHeld);
        }
        ValueTask closing = _delegation.CloseAsync();
        CompleteAll(random);
        Assert.True(closing.IsCompletedSuccessfully);
        Assert.False(OthersWait);
    }

    [Fact]
    public void Inodes_that_are_reserved_do_not_grow_in_number_with_each_delegation()
    {
        var random = new SimRandom(1);
        ulong before = FreeInodes();
        for (int i = 0; i < 50; i++)
        {
            Use(4);
            CompleteAll(random);
            _delegation.Return();
            CompleteAll(random);
        }
        Assert.InRange(before - FreeInodes(), 1ul, 2ul * FileLimits.MaxReserved);
    }

    private ulong FreeInodes()
    {
        byte[] result = _service.Execute(TestVolume.Operation(FileOp.Statfs, (ref WireWriter w) =>
            w.Handle(FileHandle.Root)), own: false);
        return BitConverter.ToUInt64(result.AsSpan(^sizeof(ulong)..));
    }

    [Fact]
    public void It_is_asked_for_only_under_a_lease()
    {
        LeasingService.RunContinuationsHere();
        _service.IsLeased = false;
        Use(10);
        Assert.Equal(0, _service.Outstanding);
        _service.IsLeased = true;
        Use(1);
        Assert.Equal(1, _service.Outstanding);
    }

    /// <summary>Each delegation costs the others all that they know.</summary>
    [Fact]
    public void Without_a_lease_it_is_not_asked_for_again_and_again()
    {
        var random = new SimRandom(1);
        _service.MayBeKept = false;
        int asked = 0;
        for (int i = 0; i < 50; i++)
        {
            Use(4);
            asked += _service.Outstanding;
            CompleteAll(random);
        }
        Assert.InRange(asked, 1, 3);
    }

    [Fact]
    public void A_change_is_later_than_the_last_one_of_which_the_delegation_told()
    {
        var random = new SimRandom(1);
        Use(4);
        while (!_delegation.IsHeld)
        {
            _service.Advance(random);
        }
        long time = _service.TimeNanos;
        Assert.True(_delegation.Clock.Next() > time);
    }
}

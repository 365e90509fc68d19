using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>
/// A mount that requests, uses and returns the delegation: it never believes to hold it when the state says otherwise,
/// and lags the state by no more than the operations in flight.
/// </summary>
public sealed class DelegationHolderTests : IDisposable
{
    private readonly TestDrive _drive = TestDrive.Started();
    private readonly Delegation _delegation;
    private readonly MutationQueue _queue;

    public DelegationHolderTests()
    {
        _drive.Skip(TimeSpan.FromHours(1));
        Credentials root = new(0, 0, []);
        _queue = MutationQueueTests.Open(_drive.Own, new KeptChanges(), _drive.NowMicros, _drive.Timers);
        _drive.Own.IsCutOff = true;
        InodeTable inodes = new(new Validity(_drive.Own, 0, () => 0), new DataCache(0), maxInodes: 64);
        _delegation = new Delegation(_drive.Own, _drive.Own, root, _queue, inodes, _drive.NowMicros,
            _drive.Timers.After);
    }

    public void Dispose() => _drive.Dispose();

    /// <summary>Another mount gets nothing but that the drive must be recalled first.</summary>
    private bool OthersWait => Others(Ops.GetAttr(FileHandle.Root)) == Errno.EDELEGATED;

    private Errno Others(byte[] operation) => (Errno)BitConverter.ToInt32(_drive.Other.Execute(operation));

    private Errno Recall() => Others(new Credentials(0, 0, []).Encode(FileOp.Recall));

    private void Use(int times)
    {
        for (int i = 0; i < times; i++)
        {
            _delegation.Use();
        }
    }

    private void CompleteAll(SimRandom random)
    {
        for (int i = 0; i < 20; i++)
        {
            _drive.Own.CompleteInAnyOrder(random);
            _drive.Pass(TimeSpan.FromMilliseconds(1));
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    public void Delegation_state_matches_the_replicas_under_reordering(ulong seed)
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
                case < 80 when _drive.Own.Outstanding > 0:
                    _drive.Own.Advance(random);
                    break;
                case < 97:
                    _drive.Pass(TimeSpan.FromMilliseconds(random.Below(10)));
                    break;
                case 97:
                    Recall();
                    break;
                case 98:
                    _drive.Skip(TimeSpan.FromSeconds(random.Below(12)));
                    break;
                default:
                    _drive.Own.AreResultsLeased = random.PerMille(800);
                    _drive.Own.BreakLease();
                    break;
            }
            if (_delegation.Holds(FileHandle.Root))
            {
                held++;
                Assert.True(OthersWait);
            }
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
        if (_delegation.IsHeld && _delegation.TryTakeInode(out FileHandle inode))
        {
            OpaqueMutation release = new(FileOp.ReleaseOrphan, new Credentials(0, 0, []), inode, []);
            _queue.Add(new QueuedMutation(Number: 0, release, _delegation.Clock.Next(), Created: default, default));
        }
        _delegation.Use();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_unmount_leaves_nothing_that_others_have_to_wait_for(bool isAsking)
    {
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
        byte[] result = _drive.Other.Execute(Ops.On(FileOp.Statfs, FileHandle.Root));
        return BitConverter.ToUInt64(result.AsSpan(^sizeof(ulong)..));
    }

    [Fact]
    public void The_delegation_is_requested_only_under_a_lease()
    {
        _drive.Own.HasLease = false;
        Use(10);
        Assert.Equal(0, _drive.Own.Outstanding);
        _drive.Own.HasLease = true;
        Use(1);
        Assert.Equal(1, _drive.Own.Outstanding);
    }

    /// <summary>Each delegation costs the others all that they know.</summary>
    [Fact]
    public void Requests_back_off_after_unleased_grants()
    {
        var random = new SimRandom(1);
        _drive.Own.AreResultsLeased = false;
        int asked = 0;
        for (int i = 0; i < 50; i++)
        {
            Use(4);
            asked += _drive.Own.Outstanding;
            CompleteAll(random);
        }
        Assert.InRange(asked, 1, 3);
    }

    [Fact]
    public void A_predicted_time_is_later_than_the_grant()
    {
        var random = new SimRandom(1);
        Use(4);
        while (!_delegation.IsHeld)
        {
            _drive.Own.Advance(random);
        }
        long time = _drive.ClockNanos;
        Assert.True(_delegation.Clock.Next() > time);
    }
}

using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsTests.Fuse;

/// <summary>A user close to a quota waits for the replicas; other users do not.</summary>
public sealed class NearQuotaTests : IDisposable
{
    private const uint Limited = 1000, Other = 1001;

    private readonly TestDrive _drive = TestDrive.Started(stepNanos: 1_000_000);
    private readonly EncodedMount _mount;
    private readonly FileHandle _limitedHome;
    private readonly FileHandle _otherHome;

    public NearQuotaTests()
    {
        _mount = new EncodedMount(_drive, delegates: true);
        _drive.Own.Execute(Ops.SetQuota(FileHandle.Root, QuotaKind.User, Limited, bytes: 0, files: 100));
        _drive.DoChores();
        (_limitedHome, _otherHome) = (MakeHome("limited"), MakeHome("other"));
        // From then on both users are accepted, and the mount has the delegation.
        for (int i = 0; i < 90; i++)
        {
            Assert.Equal(Errno.Ok, Complete(Create(Limited, _limitedHome, i)));
            Assert.Equal(Errno.Ok, Complete(Create(Other, _otherHome, i)));
        }
        Assert.True(_mount.Stack.Mutator.HasDelegation);
    }

    public void Dispose() => _drive.Dispose();

    private FileHandle MakeHome(string name) => MakeDirectory(user: 0, FileHandle.Root, name);

    private FileHandle MakeDirectory(uint user, FileHandle parent, string name)
    {
        byte[] body = new byte[Limits.MaxResultBytes];
        byte[] mkdir = Ops.Mkdir(parent, name, 0x1ff).By(user, user);
        Assert.Equal(Errno.Ok, Complete(_mount.InvokeAsync(mkdir, body).AsTask()));
        return new WireReader(body).Handle();
    }

    private Task<InvokeResult> Create(uint user, FileHandle directory, int name) =>
        _mount.InvokeAsync(Ops.Create(directory, $"{name}").By(user, user), new byte[Limits.MaxResultBytes]).AsTask();

    private Errno Complete(Task<InvokeResult> pending)
    {
        for (int turns = 0; !pending.IsCompleted; turns++)
        {
            Assert.InRange(turns, 0, 100);
            _drive.Pass(TimeSpan.FromMilliseconds(1));
        }
        return pending.Result.Status;
    }

    [Fact]
    public void A_user_gets_exactly_the_quota()
    {
        int made = 90 + Enumerable.Range(90, 110).Count(i => Complete(Create(Limited, _limitedHome, i)) == Errno.Ok);
        Assert.Equal((100, 0L), (made, _mount.Mispredicted));
    }

    /// <summary>What is left is asked for again when half of it is taken, by a change that is not sent yet.</summary>
    [Theory]
    [InlineData(20)]
    [InlineData(60)]
    [InlineData(200)]
    public void No_file_too_many_is_promised_however_slowly_they_are_made(int pauseMillis)
    {
        FileHandle own = MakeDirectory(Limited, _limitedHome, "own");
        for (int i = 91; i < 105; i++)
        {
            _drive.Pass(TimeSpan.FromMilliseconds(i < 98 ? pauseMillis : 0));
            _drive.Own.IsCutOff = true;
            Task<InvokeResult> made = Create(Limited, own, i);
            _drive.Own.IsCutOff = false;
            _drive.Own.CompleteInAnyOrder(new BfsSim.SimRandom((ulong)i));
            Assert.Equal(i < 100 ? Errno.Ok : Errno.EDQUOT, Complete(made));
        }
    }

    [Fact]
    public void Prediction_continues_for_other_users_while_one_waits_at_the_limit()
    {
        for (int i = 90; i < 100; i++)
        {
            Assert.Equal(Errno.Ok, Complete(Create(Limited, _limitedHome, i)));
        }
        for (int i = 100; i < 150; i++)
        {
            _drive.Own.IsCutOff = true;
            Task<InvokeResult> refused = Create(Limited, _limitedHome, i);
            long predicted = _mount.Predicted;
            Assert.True(Create(Other, _otherHome, i).IsCompleted);
            Assert.Equal((false, predicted + 1), (refused.IsCompleted, _mount.Predicted));
            _drive.Own.IsCutOff = false;
            _drive.Own.CompleteInAnyOrder(new BfsSim.SimRandom((ulong)i));
            Assert.Equal(Errno.EDQUOT, Complete(refused));
        }
        Assert.Equal(0, _mount.Mispredicted);
    }
}

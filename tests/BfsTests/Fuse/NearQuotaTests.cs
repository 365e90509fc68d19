using BfsCore;
using BfsCore.FileProtocol;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>A user close to a quota waits for the replicas; other users do not.</summary>
public sealed class NearQuotaTests : IDisposable
{
    private const uint Limited = 1000, Other = 1001;

    private readonly LeasingService _service = new() { StepNanos = 1_000_000 };
    private readonly ManualTimers _timers;
    private readonly DriveInBytes _invoker;
    private readonly FileHandle _limitedHome;
    private readonly FileHandle _otherHome;

    public NearQuotaTests()
    {
        LeasingService.RunContinuationsHere();
        _timers = new ManualTimers(() => _service.TimeNanos);
        _invoker = new DriveInBytes(_service, timers: _timers);
        _service.Execute(TestVolume.Operation(FileOp.SetQuota, (ref WireWriter w) =>
        {
            w.Handle(FileHandle.Root);
            w.U8((byte)QuotaKind.User);
            w.U32(Limited);
            w.U64(0);
            w.U64(100);
        }), own: true);
        _service.DoChores();
        (_limitedHome, _otherHome) = (MakeHome("limited"), MakeHome("other"));
        // From then on both users are accepted, and the mount has the delegation.
        for (int i = 0; i < 90; i++)
        {
            Assert.Equal(Errno.Ok, Complete(Create(Limited, _limitedHome, i)));
            Assert.Equal(Errno.Ok, Complete(Create(Other, _otherHome, i)));
        }
        Assert.True(_invoker.Stack.Mutator.HasDelegation);
    }

    public void Dispose() => _service.Dispose();

    private FileHandle MakeHome(string name) => MakeDirectory(user: 0, FileHandle.Root, name);

    private FileHandle MakeDirectory(uint user, FileHandle parent, string name)
    {
        byte[] body = new byte[Limits.MaxResultBytes];
        Assert.Equal(Errno.Ok, Complete(_invoker.InvokeAsync(TestVolume.Operation(FileOp.Mkdir, (ref WireWriter w) =>
        {
            w.Handle(parent);
            w.Name(TestVolume.Bytes(name));
            w.U32(0x1ff);
        }, user, user), readOnly: false, body).AsTask()));
        return new WireReader(body).Handle();
    }

    private Task<InvokeResult> Create(uint user, FileHandle directory, int name) =>
        _invoker.InvokeAsync(TestVolume.Operation(FileOp.Create, (ref WireWriter w) =>
        {
            w.Handle(directory);
            w.Name(TestVolume.Bytes($"{name}"));
            w.U32(0x1a4);
            w.U8(0);
        }, user, user), readOnly: false, new byte[Limits.MaxResultBytes]).AsTask();

    private Errno Complete(Task<InvokeResult> pending)
    {
        for (int turns = 0; !pending.IsCompleted; turns++)
        {
            Assert.InRange(turns, 0, 100);
            _service.Pass(TimeSpan.FromMilliseconds(1));
            _timers.Run();
        }
        return pending.Result.Status;
    }

    [Fact]
    public void Exactly_as_much_is_taken_as_the_limit_says()
    {
        int made = 90;
        for (int i = 90; i < 200; i++)
        {
            made += Complete(Create(Limited, _limitedHome, i)) == Errno.Ok ? 1 : 0;
        }
        Assert.Equal((100, 0L), (made, _invoker.Mispredicted));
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
            _service.Pass(TimeSpan.FromMilliseconds(i < 98 ? pauseMillis : 0));
            _timers.Run();
            _service.Holds = true;
            Task<InvokeResult> made = Create(Limited, own, i);
            _service.Holds = false;
            _service.CompleteInAnyOrder(new BfsSim.SimRandom((ulong)i));
            Assert.Equal(i < 100 ? Errno.Ok : Errno.EDQUOT, Complete(made));
        }
    }

    [Fact]
    public void Others_get_their_answers_while_somebody_waits_at_the_limit()
    {
        for (int i = 90; i < 100; i++)
        {
            Assert.Equal(Errno.Ok, Complete(Create(Limited, _limitedHome, i)));
        }
        for (int i = 100; i < 150; i++)
        {
            _service.Holds = true;
            Task<InvokeResult> refused = Create(Limited, _limitedHome, i);
            long predicted = _invoker.Predicted;
            Assert.True(Create(Other, _otherHome, i).IsCompleted);
            Assert.Equal((false, predicted + 1), (refused.IsCompleted, _invoker.Predicted));
            _service.Holds = false;
            _service.CompleteInAnyOrder(new BfsSim.SimRandom((ulong)i));
            Assert.Equal(Errno.EDQUOT, Complete(refused));
        }
        Assert.Equal(0, _invoker.Mispredicted);
    }
}

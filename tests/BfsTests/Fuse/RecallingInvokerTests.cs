using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;
using BfsSim;

namespace BfsTests.Fuse;

/// <summary>Operations wait while another mount has the delegation, and are executed when it is returned.</summary>
public sealed class RecallingInvokerTests : IDisposable
{
    private static readonly Credentials s_root = new(0, 0, []);
    private static readonly byte[] s_getAttr = Ops.GetAttr(FileHandle.Root);

    private readonly TestDrive _drive = TestDrive.Started();
    private readonly RecallingInvoker _invoker;

    public RecallingInvokerTests()
    {
        _drive.Skip(TimeSpan.FromHours(1));
        _invoker = new RecallingInvoker(_drive.Own, s_root, _drive.NowMicros, _drive.Timers.After);
        Assert.Equal(Errno.Ok, AsHolder(FileOp.Delegate, 0, 0));
    }

    public void Dispose() => _drive.Dispose();

    private Errno AsHolder(FileOp op, params byte[] arguments) =>
        (Errno)BitConverter.ToInt32(_drive.Other.Execute([.. s_root.Encode(op), .. arguments]));

    private Task<InvokeResult>[] AskMany(int count, CallToken? call = null) =>
        [.. Enumerable.Range(0, count).Select(_ => _invoker.InvokeAsync(s_getAttr, readOnly: true, new byte[100], call)
            .AsTask())];

    private void Pass(int millis, SimRandom? random = null)
    {
        for (int i = 0; i < millis; i++)
        {
            if (random is not null)
            {
                _drive.Own.CompleteInAnyOrder(random);
            }
            _drive.Pass(TimeSpan.FromMilliseconds(1));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void All_waiters_resume_when_the_delegation_is_returned(bool holds)
    {
        _drive.Own.IsCutOff = holds;
        Task<InvokeResult>[] waiting = AskMany(20);
        Pass(100, new SimRandom(1));
        Assert.DoesNotContain(waiting, w => w.IsCompleted);
        AsHolder(FileOp.Return);
        Pass(100, new SimRandom(1));
        Assert.All(waiting, w =>
            Assert.Equal((true, Errno.Ok), (w.IsCompleted, w.IsCompleted ? w.Result.Status : default)));
    }

    /// <summary>Say, a third mount got it in between.</summary>
    [Fact]
    public void An_operation_that_finds_it_delegated_again_waits_again()
    {
        Task<InvokeResult>[] waiting = AskMany(20);
        AsHolder(FileOp.Return);
        // The one that goes on first finds that another has it again.
        int executed = 0;
        _drive.Own.Executing = () =>
        {
            if (++executed == 2)
            {
                _drive.Own.Executing = null;
                _drive.Skip(TimeSpan.FromSeconds(11));
                Assert.Equal(Errno.Ok, AsHolder(FileOp.Delegate, 0, 0));
            }
        };
        Pass(100);
        Assert.Contains(waiting, w => !w.IsCompleted);
        AsHolder(FileOp.Return);
        Pass(100);
        Assert.All(waiting, w =>
            Assert.Equal((true, Errno.Ok), (w.IsCompleted, w.IsCompleted ? w.Result.Status : default)));
    }

    [Fact]
    public void A_holder_that_is_silent_loses_it_after_ten_seconds()
    {
        Task<InvokeResult>[] waiting = AskMany(3);
        Pass(9900);
        Assert.DoesNotContain(waiting, w => w.IsCompleted);
        Pass(200);
        Assert.All(waiting, w =>
            Assert.Equal((true, Errno.Ok), (w.IsCompleted, w.IsCompleted ? w.Result.Status : default)));
    }
}

using BfsClient.Mount.Async;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsDrive.Protocol;
using static BfsTests.Fuse.TestKernel;

namespace BfsTests.Fuse;

/// <summary>A bug fails the call that meets it; one in work that changes depend on ends the relay.</summary>
public sealed class InternalErrorTests : IDisposable, IRpcInvoker, IFuseReplies
{
    private readonly LoopMount _fixture = new();
    private readonly List<string> _log = [];
    private readonly List<FuseOutHeader> _replies = [];
    private readonly FuseSession _session;
    private ulong _unique;
    private bool _throwsAtOnce;
    private bool _throwsLater;

    public InternalErrorTests()
    {
        var options = MountStackOptions.For(new MountOptions(), LoopMount.Root, lease: null);
        MountStack stack = new(this, options, () => 0, (_, _) => { }, _log.Add);
        _session = new FuseSession(stack.Files, this,
            new FuseSessionOptions { AttributeMicros = 0, EntryMicros = 0, Strict = false, ReadaheadBytes = 0 },
            _ => false, _ => { });
    }

    public int Outstanding => _fixture.Invoker.Outstanding;

    public void Dispose() => _fixture.Dispose();

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_call_that_throws_fails_with_EIO_and_the_next_one_works(bool atOnce)
    {
        (_throwsAtOnce, _throwsLater) = (atOnce, !atOnce);
        Assert.Equal(Errno.EIO, Ask(FuseOpcode.Lookup, Name("a")));
        Assert.Contains("Lookup of inode 1 fails with EIO", Assert.Single(_log), StringComparison.Ordinal);
        Assert.Contains(nameof(InvalidOperationException), _log[0], StringComparison.Ordinal);
        Assert.Equal(0, _session.ActiveRequests);
        _throwsAtOnce = _throwsLater = false;
        Assert.Equal(Errno.ENOENT, Ask(FuseOpcode.Lookup, Name("a")));
    }

    [Fact]
    public void A_repeated_internal_error_does_not_flood_the_log()
    {
        _throwsAtOnce = true;
        for (int i = 0; i < 100; i++)
        {
            Assert.Equal(Errno.EIO, Ask(FuseOpcode.Lookup, Name("a")));
        }
        Assert.InRange(_log.Count, 1, 20);
    }

    [Fact]
    public void A_call_does_not_swallow_the_failure_of_work_that_it_has_started()
    {
        BackgroundWork needed = new(), calls = new((_, _) => Assert.Fail("taken for the call's own failure"));
        async ValueTask Throw()
        {
            await default(ValueTask);
            throw new InvalidOperationException();
        }
        async ValueTask Call()
        {
            await default(ValueTask);
            needed.Start(Throw());
        }
        Assert.IsType<InvalidOperationException>(
            Assert.Throws<UntrustedStateException>(() => calls.Start(Call())).InnerException);
    }

    ValueTask<InvokeResult> IRpcInvoker.InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call, Delivery delivery) => _throwsAtOnce ? throw new InvalidOperationException()
            : ThenThrowAsync(_fixture.Invoker.InvokeAsync(operation, readOnly, body, call));

    void IRpcInvoker.CancelQueued(CallToken call) => _fixture.Invoker.CancelQueued(call);

    void IFuseReplies.Send(ReadOnlySpan<byte> message) =>
        _replies.Add(System.Runtime.InteropServices.MemoryMarshal.Read<FuseOutHeader>(message));

    private async ValueTask<InvokeResult> ThenThrowAsync(ValueTask<InvokeResult> pending)
    {
        InvokeResult result = await pending;
        return _throwsLater ? throw new InvalidOperationException() : result;
    }

    private Errno Ask(FuseOpcode opcode, byte[] body)
    {
        _session.Receive(Message(opcode, FileHandle.Root.Packed, _unique += 2, body));
        _fixture.Settle();
        return (Errno)(-Assert.Single(_replies, reply => reply.Unique == _unique).Error);
    }
}

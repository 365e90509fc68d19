using System.Runtime.InteropServices;
using BfsClient.Mount.Statistics;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>Where replies go: the device, or a test.</summary>
internal interface IFuseReplies
{
    /// <summary>One whole message. What the kernel no longer waits for is dropped.</summary>
    void Send(ReadOnlySpan<byte> message);
}

/// <summary>The kernel's requests that have no reply yet, and the ways to reply to one.</summary>
/// <param name="retry">Takes over a request that the replicas have refused, and that may be retried.</param>
/// <param name="noteStale">Gives the error to reply in place of ESTALE.</param>
internal sealed class RequestTable(IFuseReplies device, Action<FuseRequest, Errno> retry,
    Func<FuseRequest, Errno> noteStale)
{
    private readonly Dictionary<ulong, FuseRequest> _active = [];
    private readonly Stack<FuseRequest> _pool = new();
    private bool _hasReplied;

    /// <summary>Including those that were abandoned.</summary>
    public Dictionary<ulong, FuseRequest>.ValueCollection All => _active.Values;

    public CallCounters Counters { get; } = new();

    /// <summary>
    /// Whether a new call is likely soon: no call is waiting, or one has got its reply since the last check.
    /// </summary>
    public bool ExpectsCall()
    {
        bool expects = _hasReplied || _active.Count == 0;
        _hasReplied = false;
        return expects;
    }

    public FuseRequest? Find(ulong unique) => _active.GetValueOrDefault(unique);

    /// <inheritdoc cref="FuseRequest.Begin"/>
    public FuseRequest Begin(in FuseInHeader header, bool acceptsRemoved)
    {
        FuseRequest request = _pool.TryPop(out FuseRequest? pooled) ? pooled : new FuseRequest();
        request.Begin(header, acceptsRemoved);
        _active.Add(header.Unique, request);
        return request;
    }

    /// <summary>Answers the kernel now. The request stays here until its real reply, which is not sent.</summary>
    public void Abandon(FuseRequest request, Errno error)
    {
        request.Abandoned = true;
        FuseOutHeader header = HeaderOf(request, Unsafe.SizeOf<FuseOutHeader>(), error);
        device.Send(MemoryMarshal.AsBytes(new ReadOnlySpan<FuseOutHeader>(in header)));
    }

    /// <summary>Fails a request with EIO. It is not pooled again: its operations may still refer to it.</summary>
    public void Discard(ulong unique)
    {
        if (_active.Remove(unique, out FuseRequest? request) && !request.Abandoned)
        {
            Abandon(request, Errno.EIO);
        }
    }

    public ValueTask Refuse(FuseRequest request, Errno error)
    {
        ReplyError(request, error);
        return default;
    }

    public ValueTask Done(FuseRequest request)
    {
        Reply(request, Errno.Ok, default);
        return default;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public async ValueTask ReplyStatusAsync(FuseRequest request, ValueTask<Errno> pending) =>
        Reply(request, await pending, default);

    /// <summary>Replies with the value, unless there is an error.</summary>
    public void ReplyStruct<T>(FuseRequest request, in T value, Errno error = Errno.Ok)
        where T : unmanaged =>
        Reply(request, error, MemoryMarshal.AsBytes(new ReadOnlySpan<T>(in value)));

    /// <summary>Replies with a small payload, unless there is an error.</summary>
    public void Reply(FuseRequest request, Errno error, ReadOnlySpan<byte> payload)
    {
        payload.CopyTo(request.Small.AsSpan(Unsafe.SizeOf<FuseOutHeader>()));
        ReplyData(request, error, request.Small, payload.Length);
    }

    /// <summary>Replies with data that follows room for the header, unless there is an error.</summary>
    public void ReplyData(FuseRequest request, Errno error, byte[] buffer, int dataBytes)
    {
        if (error != Errno.Ok)
        {
            ReplyError(request, error);
            return;
        }
        ReplyMessage(request, buffer.AsSpan(0, Unsafe.SizeOf<FuseOutHeader>() + dataBytes), Errno.Ok);
    }

    public void ReplyError(FuseRequest request, Errno error)
    {
        if (error is Errno.EACCES or Errno.EPERM && request.MayBeRetried)
        {
            retry(request, error);
            return;
        }
        Errno replied = error == Errno.ESTALE ? noteStale(request) : error;
        // The kernel takes -1 to -511.
        Errno known = (int)replied is > 0 and < 512 ? replied : Errno.EIO;
        ReplyMessage(request, request.Small.AsSpan(0, Unsafe.SizeOf<FuseOutHeader>()), known);
    }

    /// <summary>Sends a message that has room for the header before its payload; the request is over.</summary>
    private void ReplyMessage(FuseRequest request, Span<byte> message, Errno error)
    {
        bool wasActive = _active.Remove(request.Unique);
        BfsAssert.That(wasActive);
        if (!request.Abandoned)
        {
            FuseOutHeader header = HeaderOf(request, message.Length, error);
            MemoryMarshal.Write(message, in header);
            device.Send(message);
            _hasReplied = true;
            Counters.Count(request, message, error);
        }
        _pool.Push(request);
    }

    private static FuseOutHeader HeaderOf(FuseRequest request, int length, Errno error) =>
        new() { Length = (uint)length, Error = -(int)error, Unique = request.Unique };
}

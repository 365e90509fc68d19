using System.Collections.Concurrent;
using BfsCore.Client;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Host.Clients;

/// <summary>
/// The thread that owns a <see cref="BftClient"/> and its socket. Callers enqueue their operations; the client
/// takes as many at a time as it has slots.
/// </summary>
internal sealed class ClientLoop : IClientHandler, IMessageHandler, ILoopClient, IAsyncDisposable
{
    private readonly EventLoop _loop = new();
    private readonly UdpTransport _transport;
    private readonly BftClient _client;
    private readonly ConcurrentQueue<Invocation> _arrived = new();
    private readonly Dictionary<long, Invocation> _underWay = [];
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Action _woken;
    private long _nextTag;
    private long _losses;
    private int _isWoken;

    private volatile Exception? _failure;

    public ClientLoop(ClusterDirectory directory, ClusterConfig config, ClientIdentity identity)
    {
        _woken = () => Volatile.Write(ref _isWoken, 0);
        try
        {
            _transport = UdpTransport.ForClient(config);
            _client = new BftClient(identity.Id, config, _transport, new SystemEntropy(), identity.Keys, this)
            {
                MembersChanged = change => MemberFiles.Keep(directory, change),
                OperationsLost = () => Interlocked.Increment(ref _losses),
            };
        }
        catch
        {
            _transport?.Dispose();
            _loop.Dispose();
            throw;
        }
        new KeyWatch(_loop, _client, counter =>
        {
            identity.Counter.SkipPast(counter);
            throw new ClusterFileException(KeyWatch.Explain(identity.Id));
        }).Start();
        new Thread(Run) { IsBackground = true, Name = $"BFS {identity.Id}" }.Start();
    }

    public long LossesDetected => Interlocked.Read(ref _losses);

    public Task<byte[]> InvokeAsync(ReadOnlyMemory<byte> operation, RequestKind kind, CancellationToken cancellation)
    {
        if (operation.Length > Limits.MaxOperationBytes)
        {
            throw new ArgumentException($"an operation of {operation.Length} bytes; it has at most "
                + $"{Limits.MaxOperationBytes}", nameof(operation));
        }
        if (cancellation.IsCancellationRequested)
        {
            return Task.FromCanceled<byte[]>(cancellation);
        }
        var invocation = new Invocation(operation, kind, cancellation);
        _arrived.Enqueue(invocation);
        if (_failure is not null)
        {
            // The thread may have exited before this operation was enqueued.
            FailAll();
        }
        else if (Interlocked.Exchange(ref _isWoken, 1) == 0)
        {
            Tell(loop => loop.Post(_woken));
        }
        return invocation.Task;
    }

    public async ValueTask DisposeAsync()
    {
        Tell(loop => loop.Stop());
        await _ended.Task.ConfigureAwait(false);
    }

    private void Tell(Action<EventLoop> action)
    {
        lock (_loop)
        {
            if (_failure is null)
            {
                action(_loop);
            }
        }
    }

    long ILoopClient.NextDeadlineMicros => _client.NextDeadlineMicros;

    bool ILoopClient.ExpectsInput => _client.ExpectsMessages;

    void IMessageHandler.Receive(ReadOnlySpan<byte> message, SourceAddress source) => _client.Step(message, source);

    void ILoopClient.Tick(Instant now) => _client.Tick(now);

    void ILoopClient.Flush()
    {
        // Not in the completion handler: the slot is freed only after that returns.
        while (_client.FreeSlots > 0 && _arrived.TryDequeue(out Invocation? next))
        {
            if (next.Task.IsCompleted)
            {
                continue;
            }
            _underWay.Add(_nextTag, next);
            bool isInvoked = _client.TryInvoke(next.Operation.Span, next.Kind, _nextTag++);
            BfsAssert.That(isInvoked);
        }
        _transport.Flush();
    }

    void IClientHandler.Completed(long tag, ReadOnlySpan<byte> result)
    {
        _underWay.Remove(tag, out Invocation? invocation);
        BfsAssert.That(invocation is not null);
        invocation.Complete(result);
    }

    private void Run()
    {
        Exception failure = new ObjectDisposedException(nameof(ServiceClient));
        try
        {
            _loop.AddReader(_transport.Descriptor, () => _transport.Receive(this));
            _client.Start(_loop.Now);
            _loop.AddClient(this);
            _transport.Join(_loop, this);
            _loop.Run();
        }
        catch (Exception e)
        {
            // For example, the signature counter cannot be saved. Callers get the exception.
            failure = e;
        }
        // From here on nobody uses the loop.
        lock (_loop)
        {
            _failure = failure;
        }
        FailAll();
        foreach (Invocation invocation in _underWay.Values)
        {
            invocation.Fail(failure);
        }
        _transport.Dispose();
        _loop.Dispose();
        _ended.SetResult();
    }

    private void FailAll()
    {
        while (_arrived.TryDequeue(out Invocation? invocation))
        {
            invocation.Fail(_failure!);
        }
    }

    private sealed class Invocation : TaskCompletionSource<byte[]>
    {
        private readonly CancellationTokenRegistration _registration;

        public Invocation(ReadOnlyMemory<byte> operation, RequestKind kind, CancellationToken cancellation)
            : base(TaskCreationOptions.RunContinuationsAsynchronously)
        {
            (Operation, Kind) = (operation, kind);
            _registration = cancellation.UnsafeRegister(
                static (state, token) => ((Invocation)state!).TrySetCanceled(token), this);
        }

        public ReadOnlyMemory<byte> Operation { get; }

        public RequestKind Kind { get; }

        public void Complete(ReadOnlySpan<byte> result)
        {
            _registration.Dispose();
            TrySetResult(result.ToArray());
        }

        public void Fail(Exception failure)
        {
            _registration.Dispose();
            TrySetException(failure);
        }
    }
}

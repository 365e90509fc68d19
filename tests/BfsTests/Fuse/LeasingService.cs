using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.State;
using BfsReplica.Snfsd;
using BfsSim;
using BfsTests.Snfsd;

namespace BfsTests.Fuse;

/// <summary>
/// The real file service, and a lease that tells at once which parts others change. May hold operations and complete
/// them in any order.
/// </summary>
internal sealed class LeasingService : IInvoker, ICacheLease, IDisposable
{
    private const long SizeBytes = 1 << 28;

    private readonly PagedState _state = new(SizeBytes);
    private readonly FileService _service;
    private readonly TouchedParts _parts = new();
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly long[] _changed = new long[TouchedParts.Count];
    private readonly List<Held> _held = [];
    private long _stamp;

    /// <summary>By how much agreed time moves with each operation.</summary>
    public long StepNanos { get; init; } = 1;

    public long TimeNanos { get; private set; }

    /// <summary>What the replicas have agreed on.</summary>
    public int Version { get; set; } = ProtocolVersion.Latest;

    /// <summary>What the hosts' disks can take.</summary>
    public long? SpaceLimit { get; set; }

    /// <summary>Whether the replicas' results are leased.</summary>
    public bool MayBeKept { get; set; } = true;

    /// <param name="rootSquash">The mount that has the lease may not act as root.</param>
    public LeasingService(bool rootSquash = false)
    {
        IEnumerable<ClientInfo> clients = Enumerable.Range(0, 2).Select(i =>
            new ClientInfo(new ClientId(Limits.FirstClientId + i), $"client {i}", default, rootSquash && i == 0, []));
        _service = new FileService(new ClusterConfig
        {
            Replicas = [],
            Clients = [.. clients],
            Administrators = Administrators.Single(new byte[65]),
        });
        _service.Open(_state.Window(0, SizeBytes));
        // As a mount does that begins.
        Execute(TestVolume.Operation(FileOp.ReclaimOrphans, (ref WireWriter w) => w.U16(FileLimits.Rules)), own: true);
    }

    private sealed record Held(ReadOnlyMemory<byte> Operation, Memory<byte> Body,
        TaskCompletionSource<InvokeResult> Task)
    {
        public byte[]? Result { get; set; }
    }

    public bool Holds { get; set; }

    /// <summary>Those of the mount that has the lease, in place of the ones that it began with.</summary>
    public ClientInfo? Rights { get; set; }

    /// <summary>Whether the mount has a lease now.</summary>
    public bool IsLeased { get; set; } = true;

    /// <summary>Called before an operation of the mount that has the lease is executed.</summary>
    public Action? Executing { get; set; }

    public int Outstanding => _held.Count;

    public void Dispose() => _state.Dispose();

    public bool IsReadOnly(ReadOnlySpan<byte> operation) => _service.IsReadOnly(operation);

    /// <param name="own">By the mount that has the lease; otherwise the changes break its lease.</param>
    public byte[] Execute(ReadOnlySpan<byte> operation, bool own)
    {
        if (own)
        {
            Executing?.Invoke();
        }
        bool readOnly = _service.IsReadOnly(operation);
        _parts.Clear();
        _state.ReadOnlyGuard = readOnly;
        ClientId client = new(Limits.FirstClientId + (own ? 0 : 1));
        int length = _service.Execute(new BfsCore.ExecutionContext(client, TimeNanos += StepNanos, readOnly,
            Parts: _parts)
        { Version = Version, Rights = own ? Rights : null, SpaceLimit = SpaceLimit }, operation, _result);
        byte[] result = _result[..length];
        if (!own)
        {
            TellOfChanges();
        }
        return result;
    }

    /// <summary>What the replicas do by themselves.</summary>
    public void DoChores()
    {
        while (_service.HasChores)
        {
            _parts.Clear();
            _service.Execute(new BfsCore.ExecutionContext(default, TimeNanos += StepNanos, ReadOnly: false,
                Parts: _parts)
            { Version = Version }, default, _result);
            TellOfChanges();
        }
    }

    private void TellOfChanges()
    {
        if (_parts.IsAll)
        {
            Break();
        }
        else if (_parts.AnyChanged)
        {
            _stamp++;
            foreach (uint touched in _parts.Touched)
            {
                _changed[touched >> 1] = (touched & 1) != 0 ? _stamp : _changed[touched >> 1];
            }
            Breaks.Post(_stamp);
        }
    }

    public long TakeStamp() => _stamp;

    public EventQueue<long> Breaks { get; } = new();

    bool ICacheLease.Holds(uint part, long stamp) => IsLeased && stamp >= _changed[part % TouchedParts.Count];

    /// <summary>The lease has ended, and there is another one.</summary>
    public void Break()
    {
        Array.Fill(_changed, ++_stamp);
        Breaks.Post(_stamp);
    }

    public void Pass(TimeSpan time) => TimeNanos += time.Ticks * 100;

    public ValueTask<InvokeResult> InvokeAsync(ReadOnlyMemory<byte> operation, bool readOnly, Memory<byte> body,
        CallToken? call = null)
    {
        RunContinuationsHere();
        Held held = new(operation, body, new TaskCompletionSource<InvokeResult>());
        if (!Holds)
        {
            return new(Complete(held));
        }
        _held.Add(held);
        return new(held.Task.Task);
    }

    /// <summary>Executes what is held in one order, and lets the results arrive in another.</summary>
    public void CompleteInAnyOrder(SimRandom random)
    {
        while (_held.Count > 0)
        {
            Advance(random);
        }
    }

    /// <summary>Executes an operation that is held, or lets its result arrive.</summary>
    public void Advance(SimRandom random)
    {
        RunContinuationsHere();
        Held next = _held[random.Below(_held.Count)];
        if (next.Result is null)
        {
            next.Result = Execute(next.Operation.Span, own: true);
            return;
        }
        _held.Remove(next);
        next.Task.SetResult(Complete(next));
    }

    /// <summary>Executes the last operation that is held, and lets its result arrive.</summary>
    public void CompleteLast()
    {
        RunContinuationsHere();
        Held last = _held[^1];
        _held.Remove(last);
        last.Task.SetResult(Complete(last));
    }

    /// <summary>As on a relay's thread, where the operation completes.</summary>
    public static void RunContinuationsHere() => SynchronizationContext.SetSynchronizationContext(null);

    public void CancelQueued(CallToken call)
    {
    }

    private InvokeResult Complete(Held held)
    {
        byte[] result = held.Result ?? Execute(held.Operation.Span, own: true);
        result.AsSpan(sizeof(int)).CopyTo(held.Body.Span);
        return new InvokeResult((Errno)BitConverter.ToInt32(result), result.Length - sizeof(int), MayBeKept);
    }
}

using BfsCore;
using BfsCore.FileProtocol;
using BfsCore.State;
using BfsReplica.Snfsd;

namespace BfsTests;

/// <summary>
/// The real file service in this process: one replica's worth, without the protocol. Two clients may use it from two
/// threads.
/// </summary>
internal sealed class SnfsdDrive : IDisposable
{
    private const int Clients = 2;

    private readonly PagedState _state;
    private readonly FileService _service;
    private readonly Lock _lock = new();
    private long _timeNanos;
    private long _passedNanos;

    public SnfsdDrive(long sizeBytes = 1L << 30)
    {
        _state = new PagedState(sizeBytes);
        IEnumerable<ClientInfo> clients = Enumerable.Range(0, Clients).Select(i =>
            new ClientInfo(new ClientId(Limits.FirstClientId + i), $"client {i}", default, RootSquash: false, []));
        _service = new FileService(SnapshotCalls.ConfigOf(clients));
        _service.Open(_state.Window(0, sizeBytes));
    }

    /// <summary>Executes as one of the clients.</summary>
    public Executor As(int client) =>
        (operation, result) => Execute(new ClientId(Limits.FirstClientId + client), operation, result);

    /// <summary>Agreed time goes on by itself, and by this.</summary>
    public void Pass(TimeSpan time) => _passedNanos += time.Ticks * TimeSpan.NanosecondsPerTick;

    /// <returns>Its id.</returns>
    public uint TakeSnapshot(string name)
    {
        byte[] result = new byte[Limits.MaxResultBytes];
        As(0)(SnapshotCalls.Create(name), result);
        Assert.Equal(Errno.Ok, (Errno)BitConverter.ToInt32(result));
        uint id = BitConverter.ToUInt32(result, sizeof(int));
        while (As(0)(SnapshotCalls.List(), result) is var end
            && SnapshotCalls.AnyPending(result.AsSpan(sizeof(int)..end)))
        {
            Execute(default, [], result);
        }
        return id;
    }

    public void DeleteSnapshot(uint id) =>
        Execute(default, new DriveCommand([id]).Encode(), new byte[Limits.MaxResultBytes]);

    public void Dispose() => _state.Dispose();

    private int Execute(ClientId id, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        lock (_lock)
        {
            bool readOnly = id != default && _service.IsReadOnly(operation);
            _timeNanos = Math.Max(_timeNanos + 1,
                _passedNanos + ((DateTime.UtcNow - DateTime.UnixEpoch).Ticks * TimeSpan.NanosecondsPerTick));
            _state.ReadOnlyGuard = readOnly;
            return _service.Execute(new BfsCore.ExecutionContext(id, _timeNanos, readOnly)
            {
                Version = ProtocolVersion.Latest
            }, operation, result);
        }
    }
}

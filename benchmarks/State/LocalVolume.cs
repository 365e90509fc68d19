using BfsCore;
using BfsCore.State;
using BfsReplica.FileService;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsBench;

/// <summary>
/// The file service on memory in this process, checkpointed as often as in a replica. It measures a server's cost per
/// operation without the protocol.
/// </summary>
internal sealed class LocalVolume : FileCaller, IDisposable
{
    /// <summary>K (§2.3.4); one operation in a batch, which is the worst case.</summary>
    private const int CheckpointPeriod = 128;

    private readonly PagedState _pages;
    private readonly DriveService _service;
    private long _number;

    public LocalVolume(long sizeBytes)
    {
        _pages = new PagedState(sizeBytes);
        var client = new ClientInfo(new ClientId(Limits.FirstClientId), "client", new byte[65], RootSquash: false, []);
        _service = new DriveService(new ClusterConfig { Replicas = [], Clients = [client] });
        _service.Open(_pages.Window(0, sizeBytes));
        _pages.AmendFirstCheckpoint();
    }

    protected override int Execute(ReadOnlySpan<byte> operation, Span<byte> result, bool readOnly)
    {
        if (!readOnly)
        {
            _number++;
        }
        _pages.ReadOnlyGuard = readOnly;
        int written = _service.Execute(new ExecutionContext(new ClientId(Limits.FirstClientId), _number, readOnly),
            operation, result);
        _pages.ReadOnlyGuard = false;
        if (!readOnly && _number % CheckpointPeriod == 0)
        {
            _pages.TakeCheckpoint(new SeqNum(_number));
            _pages.DiscardBefore(new SeqNum(_number));
        }
        return written;
    }

    public void Dispose() => _pages.Dispose();
}

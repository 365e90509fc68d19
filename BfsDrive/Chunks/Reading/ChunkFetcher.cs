using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Reading;

/// <summary>Fetches verified parts of chunks from the replicas, for a mount's reads and a replica's repair.</summary>
/// <param name="onFalseAnswer">Called for each replica whose answer does not match the chunk's digest.</param>
internal sealed class ChunkFetcher(ChunkPort port, Action<int> onFalseAnswer)
{
    /// <summary>
    /// How long a fetch that has given up still accepts answers. Late answers show that the path is slow.
    /// </summary>
    private const long LingerMicros = 120_000_000;

    /// <summary>
    /// Readahead requests at most as much as arrives in this time. Answers that queue for too long could arrive after
    /// their session key has changed.
    /// </summary>
    private const long QueueMicros = 2_000_000;

    /// <summary>
    /// Caps the wait that a low download rate justifies, because an outage lowers the measured rate too.
    /// </summary>
    private const long MaxPatienceMicros = 4 * QueueMicros;

    private readonly Dictionary<uint, ChunkFetch> _fetches = [];
    private readonly DownloadRate _rate = new(port.Host);
    private uint _lastRequest;

    public ReplicaRanking Sources { get; } = new(port.Host, port.Replicas);

    /// <summary>Whether the path has room for this much readahead, in addition to the outstanding fetches.</summary>
    public bool HasRoomFor(int bytes) => _rate.MicrosWith(bytes) <= QueueMicros;

    /// <summary>Fetches at least a range of a chunk's content.</summary>
    /// <param name="ended">Gets data only with <see cref="FetchStatus.Ok"/>. It may be called at once.</param>
    public void FetchContent(ChunkId chunk, int offset, int count, Action<FetchStatus, ChunkData?> ended)
    {
        ChunkShape shape = chunk.Shape;
        (int first, int last) = (offset / shape.FragmentBytes, (offset + count - 1) / shape.FragmentBytes);
        int firstBlock = offset % shape.FragmentBytes / ChunkShape.BlockBytes;
        int endBlock = ChunkShape.BlocksOf(offset + count - (first * shape.FragmentBytes));
        var whole = new FetchGoal(chunk, [.. Enumerable.Range(first, last - first + 1)], 0, shape.FragmentBlocks,
            Decodes: shape.DataFragments > 1);
        FetchGoal part = whole with { FirstBlock = firstBlock, Blocks = endBlock - firstBlock, Decodes = false };
        int holder = ChunkShape.ReplicaOf(first, chunk.Slot, port.Replicas);
        if (first != last || (whole.Decodes && Sources.IsAvoided(holder)))
        {
            Start(whole, ended);
            return;
        }
        Start(part, (status, data) =>
        {
            if (whole.Decodes && status is FetchStatus.Missing or FetchStatus.Unreachable)
            {
                Start(whole, ended);
            }
            else
            {
                ended(status, data);
            }
        });
    }

    /// <summary>Fetches or rebuilds one whole fragment.</summary>
    public void FetchFragment(ChunkId chunk, int fragment, Action<FetchStatus, ChunkData?> ended) =>
        Start(new FetchGoal(chunk, [fragment], 0, chunk.Shape.FragmentBlocks, Decodes: chunk.DataFragments > 1), ended);

    /// <summary>
    /// Fetches this replica's own fragment from the seeds of the cluster's founder.
    /// </summary>
    public void FetchSeed(ChunkId chunk, int fragment, Action<FetchStatus, ChunkData?> ended) =>
        Start(new FetchGoal(chunk, [fragment], 0, chunk.Shape.FragmentBlocks, Decodes: false) { IsOfSeed = true },
            ended);

    /// <summary>An authentic FRAGMENT or MISSING.</summary>
    public void OnAnswer(ChunkMessage answer)
    {
        if (answer.Header.Sender < port.Replicas && _fetches.TryGetValue(answer.Header.Request, out ChunkFetch? fetch))
        {
            fetch.OnAnswer(answer);
        }
    }

    private void Start(FetchGoal goal, Action<FetchStatus, ChunkData?> ended)
    {
        uint request = ++_lastRequest;
        long patienceMicros = Math.Min(2 * _rate.MicrosWith(goal.Bytes), MaxPatienceMicros);
        _rate.OnAsked(goal.Bytes);
        var fetch = new ChunkFetch(port, Sources, goal, request, patienceMicros, onFalseAnswer, (status, data) =>
        {
            _rate.OnEnded(goal.Bytes, hasArrived: status == FetchStatus.Ok);
            if (status == FetchStatus.Unreachable)
            {
                port.Host.After(LingerMicros, () => _fetches.Remove(request));
            }
            else
            {
                _fetches.Remove(request);
            }
            ended(status, data);
        });
        _fetches[request] = fetch;
        fetch.Start();
    }
}

using BfsCore;
using BfsCore.Client;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Datagrams;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Chunks.Reading;
using BfsDrive.Chunks.Writing;

namespace BfsDrive.Chunks.Client;

/// <summary>
/// A client's access to chunks: stores and fetches them outside the agreement, with the engine's session keys.
/// </summary>
internal sealed class ChunkClient
{
    private readonly Action _refreshKeysIfDue;
    private readonly ChunkPort _port;
    private readonly ChunkUploader _uploader;
    private readonly ChunkFetcher _fetcher;
    private readonly WithholdingWatch? _withholding;

    public ChunkClient(BftClient client, ClusterConfig config, IChunkHost host, IEntropy entropy)
        : this(client.PeerKeys, client.RefreshKeysIfDue,
            replica => client.Accuse(new ReplicaId(replica), Offense.BadResult), config, host, entropy)
    {
        _withholding = new WithholdingWatch(config.N,
            (replica, micros) => client.HasHeard(new ReplicaId(replica), micros),
            replica => client.Accuse(new ReplicaId(replica), Offense.Withholding));
        _fetcher.Sources.Withholds = _withholding.OnAvoidedAgain;
    }

    /// <param name="accuse">Called for each replica that has sent false data.</param>
    public ChunkClient(IPeerKeys keys, Action refreshKeysIfDue, Action<int> accuse, ClusterConfig config,
        IChunkHost host, IEntropy entropy)
    {
        (_refreshKeysIfDue, _port) = (refreshKeysIfDue, new ChunkPort(host, keys, config.N));
        _uploader = new ChunkUploader(_port, config.N - config.F, entropy);
        _fetcher = new ChunkFetcher(_port, accuse);
    }

    /// <inheritdoc cref="UploadPace.Window"/>
    public int UploadWindow => _uploader.Window;

    public int Replicas => _port.Replicas;

    public ReplicaRanking Sources => _fetcher.Sources;

    /// <inheritdoc cref="ChunkFetcher.HasRoomFor"/>
    public bool HasRoomFor(int bytes) => _fetcher.HasRoomFor(bytes);

    /// <inheritdoc cref="ChunkUploader.Store"/>
    public void Store(ChunkReservation reservation, int bytes, ChunkSource source, Action<Digest?> ended)
    {
        _refreshKeysIfDue();
        _uploader.Store(reservation, bytes, source, ended);
    }

    /// <inheritdoc cref="ChunkFetcher.FetchContent"/>
    public void Fetch(ChunkId chunk, int offset, int count, Action<FetchStatus, ChunkData?> ended)
    {
        _refreshKeysIfDue();
        _fetcher.FetchContent(chunk, offset, count, ended);
    }

    /// <returns>False if the message is for the engine.</returns>
    public bool TryReceive(ReadOnlySpan<byte> bytes)
    {
        if (!ChunkTags.IsOfChunks(bytes))
        {
            return false;
        }
        PooledMessage copy = PooledMessage.CopyOf(bytes);
        Receive(copy);
        copy.Release();
        return true;
    }

    /// <summary>
    /// Handles a message that has a <see cref="ChunkTag"/>. The rest of it may be malformed or hostile.
    /// </summary>
    public void Receive(PooledMessage pooled)
    {
        var message = new ChunkMessage(pooled);
        if (!message.IsAuthentic(_port.Keys, _port.Replicas))
        {
            return;
        }
        switch (message.Header.Tag)
        {
            case ChunkTag.Stored or ChunkTag.Refused:
                _uploader.OnAnswer(message.Header);
                break;
            case ChunkTag.Fragment or ChunkTag.Missing:
                _withholding?.OnAnswer(message.Header.Sender);
                _fetcher.OnAnswer(message);
                break;
        }
    }
}

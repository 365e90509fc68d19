using BfsCore.Net.Calls;
using BfsCore.Net.Datagrams;
using BfsCore.Net.Streams;
using BfsCore.Replication;

namespace BfsCore.Host;

/// <summary>
/// Something that a service runs in its replica's host, beside the engine. The drive has two: its chunk store, and its
/// answers about sessions. All calls come on the event loop's thread.
/// </summary>
internal interface IServicePart
{
    /// <returns>False if the message is not for this part.</returns>
    bool TryReceive(ReadOnlySpan<byte> message) => false;

    /// <inheritdoc cref="IChunkMessageHandler.Receive"/>
    void Receive(PooledMessage message)
    {
    }

    void OnSecond()
    {
    }

    void AddFigures(ReplicaFigures figures, Instant now)
    {
    }
}

/// <summary>What a service builds its parts from, once the replica has replayed its log.</summary>
/// <param name="Service">The instance that the replica executes.</param>
/// <param name="Liar">Null unless tests may make the replica lie.</param>
/// <param name="FragmentDamaged">Reports a damaged fragment's slot to the recovery monitor.</param>
internal sealed record PartContext(HostContext Host, Replica Replica, IService Service, ReplicaStorage Storage,
    ImageScrubber Scrubber, IStableStore Store, ISigner Signer, LyingNetwork? Liar, Action<uint> FragmentDamaged);

namespace BfsCore.Hosting.Replicas;

/// <summary>
/// Answers one kind of query with the header of <see cref="MonitorProtocol"/>, on the replica's event loop. Anybody can
/// send these, from any address, so an answer must be cheap and no larger than its query.
/// </summary>
internal interface IStatusQuery
{
    /// <returns>False if the message is of another kind.</returns>
    bool TryAnswer(ReadOnlySpan<byte> message, SourceAddress source);
}

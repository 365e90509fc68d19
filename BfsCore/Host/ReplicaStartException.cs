namespace BfsCore.Hosting;

/// <summary>The replica cannot start or stop properly; the message is for the operator.</summary>
public sealed class ReplicaStartException : Exception
{
    public ReplicaStartException() { }
    public ReplicaStartException(string message) : base(message) { }
    public ReplicaStartException(string message, Exception inner) : base(message, inner) { }

    /// <exception cref="ReplicaStartException">The cluster has no such replica.</exception>
    internal static void RequireReplica(ClusterDirectory directory, ClusterConfig config, ReplicaId id)
    {
        if (id.Value < 0 || id.Value >= config.N)
        {
            throw new ReplicaStartException(
                $"{directory.ClusterFile}: there is no replica {id.Value}; they are 0 to {config.N - 1}");
        }
    }
}

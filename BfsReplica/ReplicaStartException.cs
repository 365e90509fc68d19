namespace BfsReplica;

/// <summary>Only for programs that name it: the library's exception of this name has taken its place.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class ReplicaStartException : Exception
{
    public ReplicaStartException() { }
    public ReplicaStartException(string message) : base(message) { }
    public ReplicaStartException(string message, Exception inner) : base(message, inner) { }
}

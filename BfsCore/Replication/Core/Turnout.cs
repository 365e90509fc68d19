namespace BfsCore.Replication;

/// <summary>When each backup last voted. A primary needs all of them to replace a proposal that is final.</summary>
internal sealed class Turnout(ReplicaId id, int n)
{
    private readonly long[] _votedMicros = [.. Enumerable.Repeat(long.MinValue, n)];

    public void NoteVote(ReplicaId backup, long nowMicros) => _votedMicros[backup.Value] = nowMicros;

    /// <summary>Whether every other replica has voted since the given time.</summary>
    public bool IsFullSince(long micros)
    {
        for (int i = 0; i < n; i++)
        {
            if (i != id.Value && _votedMicros[i] < micros)
            {
                return false;
            }
        }
        return true;
    }
}

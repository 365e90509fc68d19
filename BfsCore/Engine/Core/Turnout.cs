namespace BfsCore.Engine.Core;

/// <summary>Which backups are known to vote. A primary needs all of them to replace a proposal that is final.</summary>
internal sealed class Turnout(ReplicaId id, int n)
{
    private const long Absent = long.MinValue;

    private readonly long[] _presentUntilMicros = [.. Enumerable.Repeat(Absent, n)];
    private readonly SeqNum[] _lastVoted = new SeqNum[n];

    public void NoteVote(ReplicaId backup, SeqNum seq, long nowMicros)
    {
        _lastVoted[backup.Value] = SeqNum.Max(_lastVoted[backup.Value], seq);
        Extend(backup, nowMicros);
    }

    /// <summary>An idle backup has nothing to vote for, so it counts until its next status is due.</summary>
    public void NoteStatus(ReplicaId backup, SeqNum lastProposed, long nextStatusMicros)
    {
        if (_lastVoted[backup.Value] == lastProposed && _presentUntilMicros[backup.Value] != Absent)
        {
            Extend(backup, nextStatusMicros);
        }
    }

    /// <summary>A non-voting backup sends its status too.</summary>
    public void NoteNonVoting(ReplicaId backup) => _presentUntilMicros[backup.Value] = Absent;

    /// <summary>Whether every other replica has been present since the given time.</summary>
    public bool IsFullSince(long micros)
    {
        for (int i = 0; i < n; i++)
        {
            if (i != id.Value && _presentUntilMicros[i] < micros)
            {
                return false;
            }
        }
        return true;
    }

    private void Extend(ReplicaId backup, long micros) =>
        _presentUntilMicros[backup.Value] = Math.Max(_presentUntilMicros[backup.Value], micros);
}

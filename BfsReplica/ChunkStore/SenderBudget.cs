namespace BfsReplica.ChunkStore;

/// <summary>Bounds the memory that each sender's messages take while they wait for the disk (pitfall 2).</summary>
internal sealed class SenderBudget
{
    private const long MaxOfOneBytes = 32 << 20, MaxOfAllBytes = 96 << 20;

    /// <summary>Each sender may always use this much, however much the others use.</summary>
    private const long OwnBytes = 2 << 20;

    private readonly Dictionary<int, long> _taken = [];
    private long _total;

    public bool TryTake(int sender, int bytes)
    {
        long taken = _taken.GetValueOrDefault(sender);
        if (taken + bytes > (_total > MaxOfAllBytes ? OwnBytes : MaxOfOneBytes))
        {
            return false;
        }
        (_taken[sender], _total) = (taken + bytes, _total + bytes);
        return true;
    }

    public void Return(int sender, int bytes) => (_taken[sender], _total) = (_taken[sender] - bytes, _total - bytes);
}

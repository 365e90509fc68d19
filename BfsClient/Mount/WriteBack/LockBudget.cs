using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Accounts for this mount's limit of locks at the replicas. Locks that are granted locally must fit when they are sent
/// later, and locks that were released locally count until then.
/// </summary>
internal sealed class LockBudget
{
    private int _taken;

    public bool Allows(LockedFile file, int locks) => locks <= file.Reserved
        || (locks <= FileLimits.MaxFileLocks && _taken - file.Reserved + locks <= FileLimits.MaxClientLocks);

    public void Reserve(LockedFile file, int locks)
    {
        _taken += locks - file.Reserved;
        file.Reserved = locks;
    }
}

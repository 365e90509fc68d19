using BfsCore.FileProtocol;

namespace BfsClient.WriteBack;

/// <summary>
/// How many locks the replicas may come to keep for this mount. Those that are granted here must fit when they are told
/// later, and those that were given up here take room until then.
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

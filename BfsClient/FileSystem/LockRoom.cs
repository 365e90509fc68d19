using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// How many locks the replicas may come to keep for this mount. Those that are granted here must fit when they are told
/// later, and those that were given up here take room until then.
/// </summary>
internal sealed class LockRoom
{
    private int _taken;

    public bool Allows(LockedFile file, int locks) => locks <= file.Room
        || (locks <= FileLimits.MaxFileLocks && _taken - file.Room + locks <= FileLimits.MaxClientLocks);

    public void Give(LockedFile file, int locks)
    {
        _taken += locks - file.Room;
        file.Room = locks;
    }
}

using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Turns a caller into credentials, with its supplementary groups from /proc. These are cached briefly, since a process
/// makes many calls; root needs none.
/// </summary>
/// <param name="nowMicros">A monotonic clock.</param>
internal sealed class CredentialSource(Func<long> nowMicros)
{
    private const long TtlMicros = 250_000;
    private const int MaxEntries = 256;

    private readonly Dictionary<(uint Pid, uint Uid, uint Gid), (uint[] Groups, long UntilMicros)> _cache = [];

    public Credentials Of(in Caller caller)
    {
        uint[] groups = GroupsOf(caller);
        return new(caller.Uid, caller.Gid,
            caller.IsCapable ? [FileLimits.CapableGroup, .. groups.Take(FileLimits.MaxGroups - 1)] : groups);
    }

    /// <summary>At most <see cref="FileLimits.MaxGroups"/> groups; none if the process is not visible.</summary>
    private uint[] GroupsOf(in Caller caller)
    {
        if (caller.Uid == 0 || caller.Pid == 0)
        {
            return [];
        }
        long now = nowMicros();
        (uint, uint, uint) key = (caller.Pid, caller.Uid, caller.Gid);
        if (_cache.TryGetValue(key, out (uint[] Groups, long UntilMicros) cached) && now < cached.UntilMicros)
        {
            return cached.Groups;
        }
        if (_cache.Count >= MaxEntries)
        {
            _cache.Clear();
        }
        uint[] groups = [.. ProcessStatus.Groups(caller.Pid).Take(FileLimits.MaxGroups)];
        _cache[key] = (groups, now + TtlMicros);
        return groups;
    }
}

using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>The user as whom a command acts on the drive.</summary>
internal static class CommandUser
{
    /// <summary>
    /// This process's user, or the client's first if it may not act as that. Windows has no such numbers: there the
    /// holder of a key has all of its client's rights.
    /// </summary>
    public static Credentials Of(ClientInfo client)
    {
        Credentials self = !OperatingSystem.IsLinux() ? new(0, 0, [])
            : new(Native.EffectiveUser(), Native.EffectiveGroup(),
                [.. ProcessStatus.Groups((uint)Environment.ProcessId).Take(FileLimits.MaxGroups)]);
        return client.AllowedUids.Count == 0 || client.AllowedUids.Contains(self.Uid) ? self
            : self with { Uid = client.AllowedUids[0] };
    }
}

using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>The user behind a call.</summary>
/// <param name="Pid">The calling thread, whose supplementary groups apply; 0 if unknown.</param>
/// <param name="Call">Identifies the call for interruption; null if it cannot be interrupted.</param>
internal readonly record struct Caller(uint Uid, uint Gid, uint Pid = 0, CallToken? Call = null)
{
    /// <summary>
    /// The kernel has granted the caller more than its user's permissions: see <see cref="FileLimits.CapableGroup"/>.
    /// </summary>
    public bool IsCapable { get; init; }
}

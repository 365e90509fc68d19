using BfsClient.Mount.Statistics;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>A call of a program that has no reply yet.</summary>
/// <param name="StartMicros">On the clock of <see cref="CallCounters"/>.</param>
/// <param name="Pid">The calling thread; 0 for the kernel.</param>
/// <param name="File">The call's file, or its directory if the call is on a name; zero if unknown.</param>
/// <param name="Lock">The lock that it wants.</param>
internal readonly record struct PendingCall(CallKind Kind, long StartMicros, uint Pid, FileHandle File,
    FileLock? Lock = null);

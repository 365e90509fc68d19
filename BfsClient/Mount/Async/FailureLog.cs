using System.Numerics;

namespace BfsClient.Mount.Async;

/// <summary>
/// Logs internal errors that the mount survives. It logs ever fewer, so that a program that repeats one cannot fill the
/// disk.
/// </summary>
internal sealed class FailureLog(Action<string> warn)
{
    private const int AlwaysLogged = 16;

    private long _count;

    /// <param name="what">What has failed, and the consequence.</param>
    public void Note(string what, Exception failure)
    {
        if (++_count <= AlwaysLogged || BitOperations.IsPow2(_count))
        {
            warn($"internal error {_count}, please report it: {what}: {failure}");
        }
    }
}

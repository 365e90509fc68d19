namespace BfsCore.Platform;

internal static class TaskTimeouts
{
    /// <summary>Waits for a task, which goes on after the timeout. Neither that nor its failure throws.</summary>
    /// <returns>Whether the task has ended.</returns>
    public static async Task<bool> EndsWithinAsync(this Task task, TimeSpan timeout)
    {
        await task.WaitAsync(timeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return task.IsCompleted;
    }
}

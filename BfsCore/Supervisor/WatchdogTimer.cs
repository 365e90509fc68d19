namespace BfsCore.Supervisor;

/// <summary>
/// Waits for a replica's turn in the <see cref="WatchdogSchedule"/>. The wall clock only staggers the turns: however it
/// is set, a turn comes within two periods of elapsed time.
/// </summary>
internal sealed class WatchdogTimer(ClusterConfig config, ReplicaId id, TimeProvider time)
{
    /// <summary>A clock step is noticed within this time.</summary>
    private static readonly TimeSpan MaxDelay = TimeSpan.FromSeconds(10);

    /// <summary>A wall clock that gains more than this during one delay was stepped forward.</summary>
    private static readonly TimeSpan MinJump = TimeSpan.FromSeconds(1);

    /// <returns>False at once if there is no watchdog.</returns>
    public async Task<bool> AwaitTurnAsync(CancellationToken cancellation)
    {
        long began = time.GetTimestamp();
        DateTime now = time.GetUtcNow().UtcDateTime;
        while (WatchdogSchedule.Next(config, id, now) is { } turn)
        {
            (DateTime before, long asleep) = (now, time.GetTimestamp());
            await Task.Delay(turn - now < MaxDelay ? turn - now + TimeSpan.FromMilliseconds(1) : MaxDelay, time,
                cancellation).ConfigureAwait(false);
            now = time.GetUtcNow().UtcDateTime;
            // A jump passes the turns of all replicas at once, and they must not recover together.
            bool jumped = now - before - time.GetElapsedTime(asleep) > MinJump;
            if ((now >= turn && !jumped) || time.GetElapsedTime(began).TotalSeconds >= 2.0 * config.WatchdogSeconds)
            {
                return true;
            }
        }
        return false;
    }
}

namespace BfsClient.Mount.Async;

/// <summary>The loop with which a component drains a queue of the one below it.</summary>
internal static class EventPump
{
    /// <summary>
    /// Handles events in order until the queue is closed. A handler that throws ends the relay with an
    /// <see cref="UntrustedStateException"/>, since later events would be lost.
    /// </summary>
    public static void Drain<T>(EventQueue<T> queue, Action<T> handle) =>
        new BackgroundWork().Start(DrainAsync(queue, handle));

    /// <summary>Starts work on requests in order; several may be in progress at a time.</summary>
    public static void Serve<T>(RequestQueue<T> queue, Func<T, ValueTask> handle)
    {
        BackgroundWork work = new();
        Drain(queue.Pending, request => work.Start(ServeAsync(handle, request.Argument, request.Done)));
    }

    // The pooling builder lets an exception reach the poster; the default one rethrows it on the thread pool.
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private static async ValueTask DrainAsync<T>(EventQueue<T> queue, Action<T> handle)
    {
        do
        {
            // Resumes on the loop's thread, whatever context the component was constructed in.
            await queue.WaitAsync().ConfigureAwait(false);
            while (queue.TryTake(out T item))
            {
                handle(item);
            }
        }
        while (queue.HasReader);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private static async ValueTask ServeAsync<T>(Func<T, ValueTask> handle, T argument, Signal done)
    {
        try
        {
            await handle(argument);
        }
        catch (Exception e)
        {
            done.Fail(e);
            return;
        }
        done.Set();
    }
}

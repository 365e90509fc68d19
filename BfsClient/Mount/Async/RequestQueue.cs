namespace BfsClient.Mount.Async;

/// <summary>Events whose poster waits until the component above has acted on them.</summary>
internal sealed class RequestQueue<T>
{
    public EventQueue<(T Argument, Signal Done)> Pending { get; } = new();

    /// <summary>Completes, or throws, with the reader's work on the request; at once if there is no reader.</summary>
    public ValueTask PostAsync(T argument)
    {
        if (!Pending.HasReader)
        {
            return default;
        }
        var done = Signal.Rent();
        Pending.Post((argument, done));
        return done.Task;
    }
}

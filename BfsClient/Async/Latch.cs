namespace BfsClient.Async;

/// <summary>
/// Something that several wait for on the loop's thread, where all of them go on. Of those who await one Task only the
/// first does; the others go on elsewhere.
/// </summary>
internal sealed class Latch
{
    private readonly List<Signal> _waiting = [];

    public bool IsSet { get; private set; }

    /// <summary>Completes when it comes, or at once if it has.</summary>
    public ValueTask WaitAsync()
    {
        if (IsSet)
        {
            return default;
        }
        var signal = Signal.Rent();
        _waiting.Add(signal);
        return signal.Task;
    }

    public void Set()
    {
        IsSet = true;
        _waiting.ForEach(s => s.Set());
    }
}

namespace BfsClient.Commands.Terminal;

/// <summary>
/// Shows progress on standard error, also while its owner waits: one changing line at a terminal, else a line now and
/// then. Quick work shows nothing.
/// </summary>
internal sealed class StatusLine : IDisposable
{
    private readonly bool _isTerminal = !Console.IsErrorRedirected;
    private readonly Timer _timer;
    private int _shown;

    public StatusLine(string text)
    {
        Text = text;
        _timer = new Timer(_ => Show(), null, TimeSpan.FromSeconds(_isTerminal ? 1 : 2),
            TimeSpan.FromSeconds(_isTerminal ? 0.5 : 10));
    }

    public string Text { get; set; }

    public void Dispose()
    {
        // Waits for a line that is being written.
        _timer.DisposeAsync().AsTask().GetAwaiter().GetResult();
        if (_shown > 0)
        {
            Console.Error.Write($"\r{new string(' ', _shown)}\r");
        }
    }

    private void Show()
    {
        string line = UserText.Of(Text) + " ...";
        if (_isTerminal && Console.WindowWidth is > 1 and var width && line.Length >= width)
        {
            // A line that wraps could not be overwritten.
            line = line[..(width - 1)];
        }
        // With blanks, since not every console of Windows knows the sequence that clears a line.
        Console.Error.Write(_isTerminal ? "\r" + line.PadRight(_shown) : line + "\n");
        _shown = _isTerminal ? Math.Max(_shown, line.Length) : 0;
    }
}

using BfsClient.Mount.Async;

namespace BfsTests.Fuse;

/// <summary>
/// A mount's log. An internal error, which a relay would survive, fails the test unless it is expected.
/// </summary>
internal sealed class TestLog
{
    private readonly List<string> _lines = [];

    public bool ExpectsInternalErrors { get; set; }

    public int Count(string text) => _lines.Count(line => line.Contains(text, StringComparison.Ordinal));

    public void Add(string line)
    {
        if (!ExpectsInternalErrors && line.StartsWith("internal error", StringComparison.Ordinal))
        {
            throw new UntrustedStateException(new InvalidOperationException(line));
        }
        _lines.Add(line);
    }
}

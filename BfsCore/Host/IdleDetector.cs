namespace BfsCore.Host;

/// <summary>
/// Detects idleness, polled once a second: it is time to save when something was executed, but nothing recently.
/// </summary>
internal sealed class IdleDetector
{
    private const int IdleSeconds = 2;
    private const int SecondsAfterFailure = 30;

    private long _executed;
    private long _saved;
    private int _seconds;

    public void Saved(long executed) => _saved = _executed = executed;

    /// <summary>The replica has been idle for one second and has unsaved work.</summary>
    public bool HasBegun => _seconds == 1 && _executed != _saved;

    /// <summary>Backs off, so that a full disk is not retried every second.</summary>
    public void Failed() => _seconds = IdleSeconds - SecondsAfterFailure;

    public bool IsTimeToSave(long executed)
    {
        _seconds = executed == _executed || _seconds < 0 ? _seconds + 1 : 0;
        _executed = executed;
        return _seconds >= IdleSeconds && executed != _saved;
    }
}

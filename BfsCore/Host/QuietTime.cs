namespace BfsCore.Hosting.Replicas;

/// <summary>Tells, once a second, whether it is time to save: something was executed, and nothing lately.</summary>
internal sealed class QuietTime
{
    private const int QuietSeconds = 2;
    private const int SecondsAfterFailure = 30;

    private long _executed;
    private long _saved;
    private int _seconds;

    public void Saved(long executed) => _saved = _executed = executed;

    /// <summary>Nothing was executed for a second, but something before that.</summary>
    public bool HasBegun => _seconds == 1 && _executed != _saved;

    /// <summary>A full disk is not to be tried every second.</summary>
    public void Failed() => _seconds = QuietSeconds - SecondsAfterFailure;

    public bool IsTimeToSave(long executed)
    {
        _seconds = executed == _executed || _seconds < 0 ? _seconds + 1 : 0;
        _executed = executed;
        return _seconds >= QuietSeconds && executed != _saved;
    }
}

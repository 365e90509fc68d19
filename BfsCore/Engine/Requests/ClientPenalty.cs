namespace BfsCore.Engine.Requests;

/// <summary>
/// What a replica holds against a client. It outlives sessions and keys, which cost a client nothing.
/// </summary>
internal sealed class ClientPenalty
{
    /// <summary>How long a penalty lasts; doubled each time, up to three hours.</summary>
    private const long PenaltyMicros = 10_000_000;
    private const int MaxDoublings = 10;

    /// <summary>
    /// How long the primary delays large requests, so that backups have them too. The delay halves whenever no backup
    /// lacked one for <see cref="DelayHalfLifeMicros"/>.
    /// </summary>
    private const long MinDelayMicros = 1_000;
    private const long MaxDelayMicros = 256_000;
    private const long DelayHalfLifeMicros = 1_000_000;

    private bool _signedBadly;
    private bool _wasCopiedBadly;
    private int _timesForgiven;
    private long _forgivableMicros;
    private long _lastDemandMicros;
    private int _timesWithheld;
    private long _withholdsUntilMicros;
    private long _delayMicros;
    private long _lateMicros;
    private long _delayedUntilMicros;

    /// <summary>Its requests must be signed.</summary>
    public bool Suspected { get; private set; }

    /// <returns>Whether it was not suspected before.</returns>
    public bool TrySuspect() => !Suspected && (Suspected = true);

    /// <summary>Whether a signature under a right MAC was wrong.</summary>
    /// <param name="atOwnAddress">MACs do not cover signatures, so copies from elsewhere count separately.</param>
    public bool HasSignedBadly(bool atOwnAddress) => atOwnAddress ? _signedBadly : _wasCopiedBadly;

    public void NoteBadSignature(bool atOwnAddress)
    {
        _signedBadly |= atOwnAddress;
        _wasCopiedBadly |= !atOwnAddress;
    }

    /// <summary>Whether it may be asked for a signature again.</summary>
    public bool TryDemand(long nowMicros, long intervalMicros)
    {
        if (nowMicros - _lastDemandMicros < intervalMicros)
        {
            return false;
        }
        _lastDemandMicros = nowMicros;
        return true;
    }

    /// <summary>New keys end a suspicion, with exponential backoff.</summary>
    public void Forgive(long nowMicros)
    {
        if (Suspected && nowMicros >= _forgivableMicros)
        {
            Suspected = _signedBadly = _wasCopiedBadly = false;
            _forgivableMicros = nowMicros + (PenaltyMicros << _timesForgiven);
            _timesForgiven = Math.Min(_timesForgiven + 1, MaxDoublings);
        }
    }

    /// <summary>
    /// A large request was ordered before the backups had it. It may have been queued on its way, so later ones are
    /// delayed. If the longest delay does not help, the client sends to the primary alone.
    /// </summary>
    /// <param name="arrivedMicros">When it reached the primary: perhaps before the last late one was noticed.</param>
    public void NoteLate(long arrivedMicros, long nowMicros)
    {
        if (arrivedMicros <= _lateMicros)
        {
            return;
        }
        long delay = DelayMicros(nowMicros);
        if (delay < MaxDelayMicros)
        {
            (_delayMicros, _lateMicros) = (Math.Max(2 * delay, MinDelayMicros), nowMicros);
        }
        else if (nowMicros >= _withholdsUntilMicros)
        {
            _withholdsUntilMicros = nowMicros + (PenaltyMicros << _timesWithheld);
            _timesWithheld = Math.Min(_timesWithheld + 1, MaxDoublings);
        }
    }

    /// <summary>
    /// A request has arrived. None overtakes a delayed one: a client that relies on order would retry.
    /// </summary>
    /// <returns>When it may be ordered; 0 for at once.</returns>
    public long Delay(bool isLarge, long nowMicros)
    {
        _delayedUntilMicros = Math.Max(_delayedUntilMicros, nowMicros + (isLarge ? DelayMicros(nowMicros) : 0));
        return _delayedUntilMicros > nowMicros ? _delayedUntilMicros : 0;
    }

    /// <summary>It sends large requests to the primary alone, which therefore forwards them.</summary>
    public bool Withholds(long nowMicros) => nowMicros < _withholdsUntilMicros;

    private long DelayMicros(long nowMicros) =>
        _delayMicros >> (int)Math.Min((nowMicros - _lateMicros) / DelayHalfLifeMicros, 62);
}

namespace BfsCore.Replication;

/// <summary>
/// What this replica holds against a client. It counts for the client, whatever sessions and keys it has had since: new
/// ones cost it nothing.
/// </summary>
internal struct Standing
{
    /// <summary>Between two times that the client is trusted again; doubled each time.</summary>
    private const long ForgiveMicros = 10_000_000;

    /// <summary>The most that it is doubled: to three hours.</summary>
    private const int MaxDoublings = 10;

    /// <summary>
    /// Large requests wait so long at first, and at most, until the others have them too; half as long each time that
    /// nobody lacked one for <see cref="LeadKeptMicros"/>.
    /// </summary>
    private const long FirstLeadMicros = 1_000;
    private const long MostLeadMicros = 256_000;
    private const long LeadKeptMicros = 1_000_000;

    private int _forgiven;
    private long _forgivableMicros;
    private int _withheld;
    private long _withholdsUntilMicros;
    private long _leadMicros;
    private long _lateMicros;
    private long _heldUntilMicros;

    /// <summary>Others could not authenticate what it sent: its requests must be signed.</summary>
    public bool Suspected { get; set; }

    /// <summary>A signature under a right MAC was wrong.</summary>
    public bool SignedBadly { get; set; }

    /// <summary>When it was last asked for a signature.</summary>
    public long LastDemandMicros { get; set; }

    /// <summary>It has new keys: the first time that is excuse enough, and then ever more seldom.</summary>
    public void Forgive(long nowMicros)
    {
        if (Suspected && nowMicros >= _forgivableMicros)
        {
            Suspected = SignedBadly = false;
            _forgivableMicros = nowMicros + (ForgiveMicros << _forgiven);
            _forgiven = Math.Min(_forgiven + 1, MaxDoublings);
        }
    }

    /// <summary>
    /// A large request was ordered before the others had it. On the way to them it may have waited for those before it:
    /// the next ones are ordered later. If that does not help, it was sent to the primary alone.
    /// </summary>
    /// <param name="arrivedMicros">When it came to the primary: maybe before the last such request was noticed.</param>
    public void BeLate(long arrivedMicros, long nowMicros)
    {
        if (arrivedMicros <= _lateMicros)
        {
            return;
        }
        long lead = LeadMicros(nowMicros);
        if (lead >= MostLeadMicros)
        {
            Withhold(nowMicros);
            return;
        }
        (_leadMicros, _lateMicros) = (Math.Max(2 * lead, FirstLeadMicros), nowMicros);
    }

    /// <summary>
    /// A request has come. None overtakes one that waits: a client that counts on their order would send it again.
    /// </summary>
    /// <returns>When it may be ordered; 0: at once.</returns>
    public long HoldBack(bool isLarge, long nowMicros)
    {
        _heldUntilMicros = Math.Max(_heldUntilMicros, nowMicros + (isLarge ? LeadMicros(nowMicros) : 0));
        return _heldUntilMicros > nowMicros ? _heldUntilMicros : 0;
    }

    /// <summary>How long its large requests wait before they are ordered.</summary>
    private readonly long LeadMicros(long nowMicros) =>
        _leadMicros >> (int)Math.Min((nowMicros - _lateMicros) / LeadKeptMicros, 62);

    private void Withhold(long nowMicros)
    {
        if (nowMicros >= _withholdsUntilMicros)
        {
            _withholdsUntilMicros = nowMicros + (ForgiveMicros << _withheld);
            _withheld = Math.Min(_withheld + 1, MaxDoublings);
        }
    }

    public readonly bool Withholds(long nowMicros) => nowMicros < _withholdsUntilMicros;
}

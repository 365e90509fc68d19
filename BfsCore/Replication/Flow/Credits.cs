using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>Who cannot take more large requests.</summary>
internal enum Shortage
{
    None,

    /// <summary>Some replicas, but a quorum can do without them. They may be lying.</summary>
    Minority,

    /// <summary>A replica in every quorum.</summary>
    Quorum,
}

/// <summary>
/// How many more bytes of large requests each replica says that it can take. The primary paces by it, and backups
/// follow it so as not to blame the primary for that.
/// </summary>
internal sealed class Credits(ReplicaCore core, LargeTraffic traffic)
{
    /// <summary>A replica that has given no credit for this long is not waited for: it is down, or idle.</summary>
    public const long ExpiryMicros = 1_000_000;

    private readonly Grant[] _grants = new Grant[core.N];
    private long _quorumShortUntilMicros;

    /// <summary>Until then large requests count as flowing, because this replica has executed one.</summary>
    public long BusyUntilMicros { get; private set; }

    /// <summary>Until then another replica's credit is valid.</summary>
    public long HeardUntilMicros { get; private set; }

    /// <summary>The primary had to hold large requests recently, as far as this replica can tell.</summary>
    public bool WasQuorumShort => core.NowMicros < _quorumShortUntilMicros;

    /// <param name="Limit">In the terms of <see cref="LargeTraffic.Total"/>.</param>
    private readonly record struct Grant(SeqNum Seq, long Serial, long Limit, long UntilMicros);

    public void OnCredit(ReadOnlySpan<byte> message)
    {
        if (!Credit.TryParse(message, core.Format, out Credit credit))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        if (!core.Inbox.Verify(credit.Replica, credit.Header, credit.Authenticator))
        {
            return;
        }
        Grant last = _grants[credit.Replica.Value];
        if (core.NowMicros < last.UntilMicros
            && (credit.Seq < last.Seq || (credit.Seq == last.Seq && credit.Serial <= last.Serial)))
        {
            core.Inbox.Drop(DropReason.Stale, credit.Replica);
            return;
        }
        Set(credit.Replica, credit.Seq, credit.Serial, credit.Bytes);
        HeardUntilMicros = core.NowMicros + ExpiryMicros;
    }

    public void Set(ReplicaId replica, SeqNum seq, long serial, long bytes) =>
        _grants[replica.Value] = new Grant(seq, serial, traffic.Through(seq) + bytes, core.NowMicros + ExpiryMicros);

    /// <param name="bytes">Who has at most this much credit left is short.</param>
    /// <param name="except">A replica that does not count as a minority.</param>
    public Shortage ShortageOf(long bytes, ReplicaId? except = null)
    {
        int lacking = 0, silent = 0, minority = 0;
        for (int j = 0; j < _grants.Length; j++)
        {
            if (core.NowMicros >= _grants[j].UntilMicros)
            {
                silent++;
            }
            else if (_grants[j].Limit - traffic.Total <= bytes)
            {
                lacking++;
                minority += j == except?.Value ? 0 : 1;
            }
        }
        return lacking > 0 && lacking + silent > core.Quorums.Missing ? Shortage.Quorum
            : minority > 0 ? Shortage.Minority : Shortage.None;
    }

    public void OnExecuted(LogEntry entry)
    {
        long bytes = LargeTraffic.BytesOf(entry);
        traffic.Add(entry.Seq, bytes);
        if (bytes == 0 || core.Mode.IsReplaying)
        {
            return;
        }
        BusyUntilMicros = core.NowMicros + ExpiryMicros;
        // The primary is a window ahead, and may have got later credit. One that is slow itself has no excuse.
        Shortage shortage = ShortageOf(2L * core.Host.CreditUnitBytes, except: core.View.Primary);
        if (shortage == Shortage.Quorum)
        {
            _quorumShortUntilMicros = core.NowMicros + ExpiryMicros;
        }
        else if (shortage == Shortage.Minority)
        {
            core.Timeouts.Paced(bytes);
        }
    }
}

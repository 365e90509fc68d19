using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Flow;

/// <summary>
/// How many more bytes of paced requests each replica says that it can take. The primary paces by it, and backups
/// follow it so as not to blame the primary for that.
/// </summary>
internal sealed class Credits(ReplicaCore core, StateMachine machine, PacedTraffic traffic)
{
    /// <summary>A replica that has given no credit for this long is not waited for: it is down, or idle.</summary>
    public const long ExpiryMicros = 2_000_000;

    /// <summary>A replica that a quorum can do without is waited for once it is overdrawn by so many units.</summary>
    public const int OverdraftUnits = 12;

    /// <summary>
    /// Small batches queue behind data, and count against the log. So data that a replica has not executed makes it
    /// short of credit after 1/n of the log, and overdrawn after twice that.
    /// </summary>
    private const int PartOfLog = 8;

    /// <summary>The primary is a window ahead of a backup, and may have run out of credit so much sooner.</summary>
    private const int MarginUnits = 2;

    private readonly Grant[] _grants = new Grant[core.N];
    private long _quorumShortUntilMicros;

    /// <summary>When this replica last executed a paced request.</summary>
    public long ExecutedMicros { get; private set; } = long.MinValue / 2;

    /// <summary>When the longest pause ends that a correct primary makes after that request.</summary>
    public long PauseEndsMicros { get; private set; } = long.MinValue / 2;

    /// <summary>Until then another replica's credit is valid.</summary>
    public long HeardUntilMicros { get; private set; }

    public bool AreInForce => machine.Replies.Version >= ProtocolFeatures.Credits;

    /// <summary>The primary had to wait for a quorum recently, as far as this replica can tell.</summary>
    public bool WasQuorumShort => core.NowMicros < _quorumShortUntilMicros;

    /// <summary>Every quorum of the replicas that are heard has one without credit.</summary>
    public bool IsQuorumShort => IsInEveryQuorum(Lacking(0, LagBatches));

    public bool IsAnyShort => Lacking(0, LagBatches) != 0;

    public bool IsAnyOverdrawn => Lacking(-OverdraftUnits * Unit, 2 * LagBatches) != 0;

    private long Unit => core.Host.CreditUnitBytes;

    private long LagBatches => Math.Max(core.Config.LogSize / PartOfLog, 2 * core.Settings.WindowSize);

    /// <param name="Executed">What the replica had executed, in the terms of <see cref="PacedTraffic.Total"/>.</param>
    private readonly record struct Grant(SeqNum Seq, long Serial, long Executed, long Bytes, long UntilMicros);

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
        bool isOld = core.NowMicros < last.UntilMicros
            && (credit.Seq < last.Seq || (credit.Seq == last.Seq && credit.Serial <= last.Serial));
        if (isOld || (machine.IsWhole && !AreInForce))
        {
            core.Inbox.Drop(DropReason.Stale, credit.Replica);
            return;
        }
        Set(credit.Replica, credit.Seq, credit.Serial, credit.Bytes);
        HeardUntilMicros = core.NowMicros + ExpiryMicros;
    }

    public void Set(ReplicaId replica, SeqNum seq, long serial, long bytes) =>
        _grants[replica.Value] = new Grant(seq, serial, traffic.Through(seq), bytes, core.NowMicros + ExpiryMicros);

    /// <summary>The longest pause after a batch with so many paced bytes.</summary>
    public long MaxPauseMicros(long bytes) =>
        FlowLimits.MaxPauseMicros(core.Settings.ViewChangeTimeoutMillis) * Math.Min(bytes, Unit) / Unit;

    public void OnExecuted(LogEntry entry)
    {
        long bytes = PacedTraffic.BytesOf(entry);
        traffic.Add(entry.Seq, bytes);
        if (bytes == 0 || core.Mode.IsReplaying || !AreInForce)
        {
            return;
        }
        (ExecutedMicros, PauseEndsMicros) = (core.NowMicros, core.NowMicros + MaxPauseMicros(bytes));
        ulong lacking = Lacking(MarginUnits * Unit, LagBatches);
        if (IsInEveryQuorum(lacking))
        {
            _quorumShortUntilMicros = core.NowMicros + ExpiryMicros;
        }
        else if ((lacking & ~(1UL << core.View.Primary.Value)) != 0)
        {
            // A primary that is slow itself has no such excuse.
            core.Timeouts.Watch.Paced(bytes);
        }
    }

    /// <summary>A bit for each replica that has at most so much credit, or lags by data so many batches old.</summary>
    private ulong Lacking(long bytes, long batches)
    {
        ulong lacking = 0;
        long old = traffic.Before(batches);
        for (int j = 0; j < _grants.Length; j++)
        {
            Grant grant = _grants[j];
            bool lacks = grant.Executed + grant.Bytes - traffic.Total <= bytes || old - grant.Executed >= Unit;
            lacking |= lacks && core.NowMicros < grant.UntilMicros ? 1UL << j : 0;
        }
        return lacking;
    }

    private bool IsInEveryQuorum(ulong lacking)
    {
        int others = 0;
        for (int j = 0; j < _grants.Length; j++)
        {
            others += (lacking >> j & 1) == 0 && core.NowMicros < _grants[j].UntilMicros ? 1 : 0;
        }
        return lacking != 0 && others < core.Quorums.Quorum;
    }
}

using BfsCore.Messages;

namespace BfsSim.Attacks;

/// <summary>
/// Holds a lease on data that others change, rereads it at once, and acknowledges each invalidation late, which delays
/// the writers (docs/internals/leases.md, "Leases"). It is never late enough to count as unresponsive.
/// </summary>
internal sealed class LateHolder(AttackSite site) : ClientAttack(site)
{
    /// <summary>The interval between lease renewals.</summary>
    private const int RenewMillis = 100;

    /// <summary>The period and the length of the pauses in which it lets its lease expire.</summary>
    private const int EndsEveryMillis = 3_000;
    private const int PauseMillis = 600;

    private readonly ulong[] _life = new ulong[site.Config.N];

    // Each replica's last invalidation, and when to acknowledge it; zero if none is pending.
    private readonly (long Number, long DueMillis)[] _told = new (long, long)[site.Config.N];
    private long _milli;
    private long _asked;
    private ulong _timestamp;

    public int LateMillis { get; init; } = 120;

    /// <summary>Periodically acknowledges everything and lets its lease expire, as a correct client would.</summary>
    public bool EndsWell { get; init; }

    /// <summary>How often a replica promised it something.</summary>
    public long Grants { get; private set; }

    public override void Hear(ReadOnlySpan<byte> message)
    {
        base.Hear(message);
        if (!Grant.TryParse(message, Config.N, out Grant grant))
        {
            return;
        }
        int replica = grant.Replica.Value;
        Grants += grant.Renews ? 1 : 0;
        _life[replica] = grant.Life;
        if (grant.All || grant.Count > 0)
        {
            long due = _told[replica].DueMillis;
            _told[replica] = (grant.Number, due > 0 ? due : _milli + LateMillis);
        }
    }

    public override void Act(long milli)
    {
        _milli = milli;
        bool pauses = EndsWell && milli % EndsEveryMillis >= EndsEveryMillis - PauseMillis;
        bool knowsAll = true;
        for (int i = 0; i < _told.Length; i++)
        {
            if (_told[i].DueMillis > 0 && (pauses || milli >= _told[i].DueMillis))
            {
                Ask(i, _told[i].Number);
                _told[i] = default;
            }
            else if (milli % RenewMillis == 0 && !pauses)
            {
                Ask(i, told: 0);
            }
            knowsAll &= _told[i].DueMillis == 0;
        }
        if (knowsAll && !pauses)
        {
            byte[] read = Operations.Reads[(int)(_timestamp % (ulong)Operations.Reads.Count)];
            SendToAll(Session.Request(0, ++_timestamp, read));
        }
    }

    private void Ask(int replica, long told) => Send(replica, Session.Lease(replica, ++_asked, _life[replica], told));
}

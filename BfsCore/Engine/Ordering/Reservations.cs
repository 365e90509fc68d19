using System.Numerics;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Ordering;

/// <summary>
/// Room for a larger state (docs/internals/membership.md, "Members"). A replica that executes a size without it exits,
/// so it votes for none. Such a batch would block the drive if too few voted for it; therefore a size takes effect only
/// with recent statements of a quorum that it has the room. Without them the request does nothing, and everybody votes
/// for it.
/// </summary>
internal sealed class Reservations(ReplicaCore core, StateMachine machine, Members members)
{
    /// <summary>How long a statement is valid, apart from clock skew.</summary>
    private const long StatementNanos = 5_000_000_000;

    /// <summary>Anybody can repeat a signed change, and an attempt to grow syncs files.</summary>
    private const long RetryMicros = 5_000_000;

    private (long SizeBytes, long UntilMicros) _refused;

    /// <summary>The last attempt to grow has failed, a few seconds ago at most.</summary>
    public bool HasRefused => core.NowMicros < _refused.UntilMicros;

    /// <summary>This replica's estimate of the agreed clock in a batch that is proposed now.</summary>
    public long ClockNanos => ClockAt(core.Clock.Now.WallNanos);

    public bool TryReserve(long sizeBytes)
    {
        if (_refused.SizeBytes == sizeBytes && HasRefused)
        {
            return false;
        }
        string problem = "this service's state keeps its size";
        try
        {
            if (core.Host.ServiceGrows)
            {
                machine.Reserve(sizeBytes);
                _refused = default;
                return true;
            }
        }
        catch (StateGrowthException e)
        {
            problem = e.Message;
        }
        _refused = (sizeBytes, core.NowMicros + RetryMicros);
        core.Events.GrowthRefused(problem);
        return false;
    }

    /// <param name="entry">Has all its requests.</param>
    public bool MayVoteFor(LogEntry entry)
    {
        foreach (ref BatchItem item in entry.Items)
        {
            if (core.IsReplica(item.ClientIndex)
                && entry.TryGetRequest(item, core.Format, out Request request)
                && !MayVoteFor(request, entry.TimeNanos))
            {
                return false;
            }
        }
        return true;
    }

    /// <summary>False if a replica's request would execute a size for which there is no room here.</summary>
    public bool MayVoteFor(in Request request, long proposedNanos) =>
        !ResizeRequest.TryParse(request.Operation, core.Format, out ResizeRequest resize)
        || !MemberChange.TryParse(resize.Change, out MemberChange change)
        || !HasQuorum(resize, change.SizeBytes, ClockAt(proposedNanos)) || TryReserve(change.SizeBytes);

    /// <summary>Whether a quorum of the members in the state has recently signed that it has room for a size.</summary>
    public bool HasQuorum(in ResizeRequest resize, long sizeBytes, long clockNanos)
    {
        ulong signers = 0;
        for (int i = 0; i < resize.StatementCount; i++)
        {
            if (Request.TryParse(resize.StatementAt(i), core.Format, out Request statement)
                && IsValid(statement, sizeBytes, clockNanos))
            {
                signers |= 1UL << statement.Client.Value;
            }
        }
        return BitOperations.PopCount(signers) >= core.Quorums.Quorum;
    }

    /// <summary>A statement expires, because its replica may have gone down since.</summary>
    public bool IsRecent(long statedNanos, long clockNanos)
    {
        long tolerance = StatementNanos + (members.InForce.MaxClockSkewMillis * 1_000_000L);
        return statedNanos >= clockNanos - tolerance && statedNanos <= clockNanos + tolerance;
    }

    private bool IsValid(in Request statement, long sizeBytes, long clockNanos) =>
        (uint)statement.Client.Value < core.N && statement.Signed && statement.DigestIsRight()
        && ReservationStatement.TryParse(statement.Operation, out long reservedBytes, out long statedNanos)
        && reservedBytes == sizeBytes && IsRecent(statedNanos, clockNanos)
        && core.Keys.VerifySignature(statement, members.InForce.Replicas[statement.Client.Value].PublicKey.Span);

    private long ClockAt(long proposedNanos) => machine.TryRead<long?>(m => m.ClockAt(proposedNanos)) ?? proposedNanos;
}

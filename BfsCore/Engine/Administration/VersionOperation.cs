using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Replication;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Raises the protocol version (docs/internals/membership.md, "Versions"). Any ordered request raises it to the
/// generation's, and this class sends one in case no client does. Beyond that all replicas must agree: each signs a
/// statement of the version that it supports, the primary has all statements ordered as one operation, and the next
/// batch executes by the lowest of them.
/// </summary>
internal sealed class VersionOperation(ReplicaCore core, StateMachine machine, Members members, SystemRequests requests,
    int supported) : ISystemOperation
{
    /// <summary>How long a statement is valid, apart from clock skew.</summary>
    private const long StatementNanos = 5_000_000_000;

    /// <summary>The last statement of each replica.</summary>
    private readonly (ulong Counter, byte[]? Message)[] _statements = new (ulong, byte[]?)[core.N];

    /// <summary>Written once and then repeated, because backups are timing it.</summary>
    private byte[]? _raise;

    public long DeadlineMicros { get; private set; } = long.MaxValue;

    public int? InForce => machine.IsWhole ? (int)machine.Replies.Version : null;

    /// <summary>See <see cref="Replica.TellVersion"/>.</summary>
    public void ScheduleStatement()
    {
        if ((InForce < supported || _statements[core.Id.Value].Message is null) && requests.MayWrite)
        {
            DeadlineMicros = core.NowMicros;
        }
    }

    public void NoteReplaced(ReplicaId replica) => _statements[replica.Value] = default;

    /// <returns>A request to submit, or null.</returns>
    public byte[]? Tick()
    {
        if (core.NowMicros < DeadlineMicros)
        {
            return null;
        }
        DeadlineMicros = long.MaxValue;
        if (InForce is not { } inForce)
        {
            return null;
        }
        if (inForce < core.Format.Generation)
        {
            return _raise ??= requests.Write(RaiseRequest.Operation).Message;
        }
        Span<byte> operation = stackalloc byte[VersionStatement.SizeBytes];
        // The time at which it will execute. Without separate clocks that stays ahead of clocks that were set back.
        long time = machine.ClockAt(core.Clock.Now.WallNanos);
        VersionStatement.Write(operation, supported, time);
        _statements[core.Id.Value] = requests.Write(operation);
        core.Outbox.Forward(_statements[core.Id.Value].Message);
        if (!core.View.IsPrimary || !core.View.IsActive || Array.Exists(_statements, s => s.Message is null))
        {
            return null;
        }
        byte[] all = VersionRequest.Write(_statements.Select(s => s.Message!));
        return SupportedByAll(all, time) > inForce ? requests.Write(all).Message : null;
    }

    public bool Matches(ReadOnlySpan<byte> operation) => RaiseRequest.Is(operation)
        || VersionStatement.TryParse(operation, out _, out _) || VersionRequest.TryParse(operation, core.Format);

    public void Admit(in Request request, ReplicaId from)
    {
        if (RaiseRequest.Is(request.Operation) || VersionRequest.TryParse(request.Operation, core.Format))
        {
            requests.Queue(request, from);
        }
        else if (request.Timestamp > _statements[from.Value].Counter)
        {
            _statements[from.Value] = (request.Timestamp, request.Message.ToArray());
        }
    }

    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
        // A faulty primary may order a single statement.
        if (VersionRequest.TryParse(request.Operation, core.Format)
            && SupportedByAll(request.Operation, timeNanos) is var version && version > machine.Replies.Version)
        {
            machine.Replies.Version = version;
        }
    }

    /// <summary>
    /// The lowest version in the statements; zero unless each is recent and signed with its replica's key in this
    /// state. A replica that has been downgraded since made its statement too long ago.
    /// </summary>
    private int SupportedByAll(ReadOnlySpan<byte> operation, long timeNanos)
    {
        long tolerance = StatementNanos + (members.InForce.MaxClockSkewMillis * 1_000_000L);
        int lowest = int.MaxValue;
        for (int i = 0; i < core.N; i++)
        {
            if (!VersionRequest.TryReadStatement(operation, core.Format, new ReplicaId(i), out Request statement)
                || !VersionStatement.TryParse(statement.Operation, out int version, out long statedNanos)
                || statedNanos < timeNanos - tolerance || statedNanos > timeNanos + tolerance
                || !core.Keys.VerifySignature(statement, members.InForce.Replicas[i].PublicKey.Span))
            {
                return 0;
            }
            lowest = Math.Min(lowest, version);
        }
        return lowest;
    }
}

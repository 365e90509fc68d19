using BfsCore.Engine.Core;
using BfsCore.Engine.Ordering;
using BfsCore.Messages;
using BfsCore.Model;

namespace BfsCore.Engine.Administration;

/// <summary>Sends and collects the statements that a new size needs; see <see cref="Reservations"/>.</summary>
internal sealed class ReservationStatements(int n, ReplicaId id, Quorums quorums, Outbox outbox,
    Reservations reservations, SystemRequests requests) : ISystemOperation
{
    private readonly (long SizeBytes, long TimeNanos, byte[]? Message)[] _latest = new (long, long, byte[]?)[n];

    /// <summary>Tells the others that this replica has room for a size, if it has.</summary>
    /// <returns>The operation that executes the change; null until a quorum has said the same.</returns>
    public byte[]? Announce(MemberChange change)
    {
        long now = reservations.ClockNanos;
        if (!reservations.TryReserve(change.SizeBytes))
        {
            return null;
        }
        Span<byte> operation = stackalloc byte[ReservationStatement.SizeBytes];
        ReservationStatement.Write(operation, change.SizeBytes, now);
        byte[] own = requests.Write(operation).Message;
        _latest[id.Value] = (change.SizeBytes, now, own);
        outbox.Forward(own);
        return HasQuorum(change.SizeBytes) ? ResizeRequest.Write(Recent(change.SizeBytes), change.Bytes.Span) : null;
    }

    public bool HasQuorum(long sizeBytes) => Recent(sizeBytes).Length >= quorums.Quorum;

    public bool Matches(ReadOnlySpan<byte> operation) => ReservationStatement.TryParse(operation, out _, out _);

    /// <summary>A replayed statement does not displace a later one, unless the clocks were set back since.</summary>
    public void Admit(in Request request, ReplicaId from)
    {
        bool isStatement = ReservationStatement.TryParse(request.Operation, out long sizeBytes, out long timeNanos);
        BfsAssert.That(isStatement);
        long before = _latest[from.Value].TimeNanos;
        if (timeNanos > before || !reservations.IsRecent(before, reservations.ClockNanos))
        {
            _latest[from.Value] = (sizeBytes, timeNanos, request.Message.ToArray());
        }
    }

    /// <summary>Only a faulty primary orders a single statement.</summary>
    public void Execute(in Request request, ReplicaId from, SeqNum seq, long timeNanos)
    {
    }

    private byte[][] Recent(long sizeBytes) => [.. _latest
        .Where(s => s.SizeBytes == sizeBytes && reservations.IsRecent(s.TimeNanos, reservations.ClockNanos))
        .Select(s => s.Message!)];
}

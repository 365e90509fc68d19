using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>
/// Builds of different versions side by side (docs/protocol.md, "Versions"): each replica signs which version it
/// speaks, the primary has the statements of all ordered as one operation, and from the next batch on all use what all
/// of them speak.
/// </summary>
public sealed partial class Replica
{
    /// <summary>A statement is good for so long, besides what clocks may differ by.</summary>
    private const long StatementNanos = 5_000_000_000;

    private readonly int _speaks;

    /// <summary>What each replica said last.</summary>
    private readonly (ulong Counter, byte[]? Request)[] _statements;
    private long _versionDeadlineMicros = long.MaxValue;

    /// <summary>The version that the replicas use; null while this one has no state to tell it from.</summary>
    public int? VersionInForce => StateIsWhole ? (int)_execution.Replies.Version : null;

    /// <summary>
    /// The others are told what this replica speaks, once when it starts, as it may have been another build before, and
    /// as long as they use less. To be called every second or so.
    /// </summary>
    public void TellVersion()
    {
        if ((VersionInForce < _speaks || _statements[Id.Value].Request is null) && MayMakeRequests)
        {
            _versionDeadlineMicros = _now.MonotonicMicros;
        }
    }

    private void RunVersions()
    {
        if (_now.MonotonicMicros < _versionDeadlineMicros)
        {
            return;
        }
        _versionDeadlineMicros = long.MaxValue;
        if (!StateIsWhole)
        {
            return;
        }
        Span<byte> operation = stackalloc byte[VersionStatement.SizeBytes];
        // The time at which it will be executed: before version 8 that stays ahead of clocks that were set back.
        long time = _execution.Replies.Time.Next(_now.WallNanos, (int)_execution.Replies.Version, _config).Clock;
        VersionStatement.Write(operation, _speaks, time);
        ulong counter = _keys.NextCounter();
        byte[] own = WriteOwnRequest(operation, counter);
        _statements[Id.Value] = (counter, own);
        _outbox.PassOn(own);
        if (!IsPrimary || !_viewActive || Array.Exists(_statements, s => s.Request is null))
        {
            return;
        }
        byte[] all = VersionRequest.Write(_statements.Select(s => s.Request!));
        if (SpokenByAll(all, time) > _execution.Replies.Version)
        {
            SendOwnRequest(WriteOwnRequest(all, _keys.NextCounter()));
        }
    }

    private void OnVersionStatement(in Request request, int requester)
    {
        ref (ulong Counter, byte[]? Request) last = ref _statements[ReplicaAt(requester).Value];
        if (request.Timestamp > last.Counter)
        {
            last = (request.Timestamp, request.Message.ToArray());
        }
    }

    /// <summary>Decided from the state and the batch alone, so that every replica decides the same.</summary>
    private void ExecuteVersion(in Request request, long time)
    {
        if (SpokenByAll(request.Operation, time) is var version && version > _execution.Replies.Version)
        {
            _execution.Replies.Version = version;
        }
    }

    /// <summary>
    /// What all replicas say that they speak, each under the key that it has in this state, and at about this time: one
    /// that runs an earlier build by now has said so too long ago. Zero if a statement is missing.
    /// </summary>
    private int SpokenByAll(ReadOnlySpan<byte> operation, long timeNanos)
    {
        long patience = StatementNanos + (_config.MaxClockSkewMillis * 1_000_000L);
        int version = int.MaxValue;
        for (int i = 0; i < _n; i++)
        {
            if (!VersionRequest.TryReadStatement(operation, _format, new ReplicaId(i), out Request statement)
                || !VersionStatement.TryParse(statement.Operation, out int spoken, out long saidNanos)
                || saidNanos < timeNanos - patience || saidNanos > timeNanos + patience
                || !_keys.VerifySignature(statement, _members.InForce.Replicas[i].PublicKey.Span))
            {
                return 0;
            }
            version = Math.Min(version, spoken);
        }
        return version;
    }
}

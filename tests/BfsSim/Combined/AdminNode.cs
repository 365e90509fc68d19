using System.Numerics;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsSim.Faults;
using BfsSim.Nodes;

namespace BfsSim.Combined;

/// <summary>
/// The administrator: makes one member change at a time and, like the commands, takes it as confirmed when 2f+1
/// replicas answer a MEMBER-QUERY with it.
/// </summary>
internal sealed class AdminNode(int address, World world, SimRandom random)
    : SimNode(address, world.Events, random, clockSkewMillis: 0)
{
    private const int ResendMicros = 300_000;

    /// <summary>It asks soon after sending, when the change may have committed and not be durable yet.</summary>
    private const int FirstQueryMicros = 2_000;

    private readonly List<MemberChange> _confirmed = [];
    private (MemberChange Change, Action Confirmed)? _pending;
    private long _resendMicros;
    private long _queryMicros;
    private long _intervalMicros;
    private ulong _vouchers;

    public IReadOnlyList<MemberChange> Confirmed => _confirmed;

    public bool IsIdle => _pending is null;

    protected override long NextDeadlineMicros => IsIdle ? long.MaxValue : Math.Min(_resendMicros, _queryMicros);

    /// <param name="change">Numbered and signed here.</param>
    public void Propose(MemberChange change, Action confirmed)
    {
        _pending = (AdministratorKey.Sign(change with
        {
            Number = _confirmed.Count + 1,
            Previous = _confirmed.Count == 0 ? default : _confirmed[^1].Digest,
        }), confirmed);
        (_resendMicros, _queryMicros, _intervalMicros, _vouchers) = (0, 0, FirstQueryMicros, 0);
        WakeUpSoon();
    }

    protected override void Tick(Instant now)
    {
        if (_pending is not ({ } change, _))
        {
            return;
        }
        if (now.MonotonicMicros >= _resendMicros)
        {
            byte[] message = new byte[MemberMessage.MaxBytes];
            SendToAll(message[..MemberMessage.Write(message, null, 0, default, change.Bytes.Span)]);
            _resendMicros = now.MonotonicMicros + (ResendMicros * (1 + (_intervalMicros / ResendMicros * 3)));
        }
        if (now.MonotonicMicros >= _queryMicros)
        {
            byte[] query = new byte[MemberQuery.SizeBytes];
            MemberQuery.Write(query, change.Digest);
            SendToAll(query);
            _queryMicros = now.MonotonicMicros + _intervalMicros;
            _intervalMicros = Math.Min(2 * _intervalMicros, ResendMicros);
        }
    }

    protected override void Step(byte[] message, SourceAddress source)
    {
        if (_pending is not ({ } change, { } confirmed) || !MemberMessage.TryParse(message, out MemberMessage answer)
            || answer.LastDigest != change.Digest)
        {
            return;
        }
        _vouchers |= 1UL << (int)source.Value;
        if (BitOperations.PopCount(_vouchers) >= world.Config.Quorum)
        {
            world.Note($"member change {change.Number} is confirmed");
            world.Tally.Add("member changes");
            _confirmed.Add(change);
            _pending = null;
            CheckDisks(change);
            confirmed();
        }
    }

    /// <summary>A replica that missed a cold restart may still have the change in a batch that was undone.</summary>
    private void CheckDisks(MemberChange change)
    {
        List<(SeqNum, Digest)> batches = [];
        foreach (Machine machine in world.Machines.Where(m => m.IsUp && m.IsTrusted && m.Replica.StateIsWhole))
        {
            ReplyTable.MemberState state =
                new ReplyTable(machine.Node.State.Window(0, ReplyTable.SizeFor(world.Config)), world.Config).Members;
            var seq = new SeqNum(state.Seq);
            if (state.Digest == change.Digest && seq <= machine.Replica.LastCommitted)
            {
                batches.Add((seq, world.Executions.CommittedAt(seq)));
            }
        }
        if (batches.Count > 0)
        {
            world.Disks.Acknowledged($"member change {change.Number}", batches);
        }
    }

    private void SendToAll(byte[] message)
    {
        for (int to = 0; to < world.Config.N; to++)
        {
            world.Network.Carry(Address, to, message);
        }
    }
}

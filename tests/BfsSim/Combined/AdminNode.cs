using System.Numerics;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsSim.Faults;
using BfsSim.Nodes;

namespace BfsSim.Combined;

/// <summary>
/// The administrators: make one change at a time and, like the commands, take it as confirmed when 2f+1 replicas answer
/// a MEMBER-QUERY with it. Nothing that they have not authorized may be in force anywhere.
/// </summary>
internal sealed class AdminNode(int address, World world, SimRandom random)
    : SimNode(address, world.Events, random, clockSkewMillis: 0)
{
    private const int ResendMicros = 300_000;

    /// <summary>It asks soon after sending, when the change may have committed and not be durable yet.</summary>
    private const int FirstQueryMicros = 2_000;

    private readonly List<MemberChange> _confirmed = [];
    private readonly HashSet<Digest> _authorized = [];

    /// <summary>Changes with one number, of which one will be executed.</summary>
    private readonly List<Attempt> _pending = [];
    private long _resendMicros;
    private long _queryMicros;
    private long _intervalMicros;

    private sealed record Attempt(MemberChange Change, Action Confirmed)
    {
        public bool IsDue { get; set; }
        public ulong Vouchers { get; set; }
    }

    public IReadOnlyList<MemberChange> Confirmed => _confirmed;

    public ClusterConfig Members { get; private set; } = world.Config;

    public bool IsIdle => _pending.Count == 0;

    protected override long NextDeadlineMicros => IsIdle ? long.MaxValue : Math.Min(_resendMicros, _queryMicros);

    /// <summary>Signs with these keys, whether they may sign or not.</summary>
    public static MemberChange Sign(MemberChange change,
        IEnumerable<(int Index, BfsCore.Administrator Key)> signers) =>
        change.With([.. signers.OrderBy(signer => signer.Index).Select(signer =>
        {
            byte[] signature = new byte[ChangeEncoding.SignatureBytes];
            NumberedKey.For(signer.Key.PublicKey).Sign(ChangeEncoding.Statement(change), signature);
            return new ChangeSignature(signer.Index, signature);
        })]);

    /// <summary>Makes a change, in competition with any that is pending.</summary>
    /// <param name="draft">Numbered and signed here.</param>
    public void Propose(MemberChange draft, Action confirmed, long delayMicros = 0)
    {
        MemberChange change = draft.ProposedTo(Members);
        Signers signers = change.SignersIn(Members);
        // Who signs varies from one change to the next.
        change = !world.HasRealKeys ? AdministratorKey.Sign(change) : Sign(change,
            signers.Keys.Index().OrderBy(key => (key.Index + change.Number) % signers.Keys.Count).Take(signers.Needed));
        _authorized.Add(change.Digest);
        var attempt = new Attempt(change, confirmed) { IsDue = delayMicros == 0 };
        _pending.Add(attempt);
        if (!attempt.IsDue)
        {
            world.Events.After(delayMicros, () =>
            {
                (attempt.IsDue, _resendMicros) = (true, 0);
                WakeUpSoon();
            });
        }
        (_resendMicros, _queryMicros, _intervalMicros) = (0, 0, FirstQueryMicros);
        WakeUpSoon();
    }

    public void Send(MemberChange change)
    {
        byte[] message = new byte[MemberMessage.MaxExtendedBytes];
        int size = MemberMessage.Write(message, null, 0, default, change.Bytes.Span);
        world.Network.CarryToReplicas(Address, message[..size]);
    }

    public void CheckInForce(Machine machine) => SimulationException.Require(
        machine.Replica.MembersInForce.Changes.All(change => _authorized.Contains(change.Digest)),
        $"{machine} has executed a change that was not authorized");

    public void CheckFollowed(ClientId client, MemberChange change) => SimulationException.Require(
        _authorized.Contains(change.Digest) && (Members.FindChange(change.Number) ?? change).Digest == change.Digest,
        $"{client} follows a change {change.Number} that is not in force");

    protected override void Tick(Instant now)
    {
        if (_pending is not [{ Change: var change }, ..])
        {
            return;
        }
        if (now.MonotonicMicros >= _resendMicros)
        {
            _pending.FindAll(attempt => attempt.IsDue).ForEach(attempt => Send(attempt.Change));
            _resendMicros = now.MonotonicMicros + (ResendMicros * (1 + (_intervalMicros / ResendMicros * 3)));
        }
        if (now.MonotonicMicros >= _queryMicros)
        {
            byte[] query = new byte[MemberQuery.SizeBytes];
            MemberQuery.Write(query, change.Digest);
            world.Network.CarryToReplicas(Address, query);
            _queryMicros = now.MonotonicMicros + _intervalMicros;
            _intervalMicros = Math.Min(2 * _intervalMicros, ResendMicros);
        }
    }

    protected override void Step(byte[] message, SourceAddress source)
    {
        if (!MemberMessage.TryParse(message, out MemberMessage answer))
        {
            return;
        }
        Digest last = answer.LastDigest;
        if (_pending.Find(pending => pending.Change.Digest == last) is not { Change: var change } attempt)
        {
            return;
        }
        attempt.Vouchers |= 1UL << (int)source.Value;
        if (BitOperations.PopCount(attempt.Vouchers) >= world.Config.Quorum)
        {
            world.Note($"member change {change.Number} is confirmed: {change.Kind}");
            world.Tally.Add("member changes");
            _confirmed.Add(change);
            Members = Members.Then([change]);
            _pending.Clear();
            CheckDisks(change);
            attempt.Confirmed();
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
                batches.Add((seq, world.Executions.CommittedAt(machine.Address, seq)));
            }
        }
        if (batches.Count > 0)
        {
            world.Disks.Acknowledged($"member change {change.Number}", batches);
        }
    }
}

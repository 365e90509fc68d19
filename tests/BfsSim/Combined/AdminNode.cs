using System.Numerics;
using BfsCore;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;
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
    private PendingRegistration? _registration;
    private long _resendMicros;
    private long _queryMicros;
    private long _intervalMicros;

    private sealed record Attempt(MemberChange Change, Action Confirmed)
    {
        public bool IsDue { get; set; }
        public ulong Vouchers { get; set; }
    }

    private sealed record PendingRegistration(RegistrationRequest Request, Action Confirmed)
    {
        public ulong Vouchers { get; set; }
    }

    public IReadOnlyList<MemberChange> Confirmed => _confirmed;

    public ClusterConfig Members { get; private set; } = world.Config;

    public bool IsIdle => _pending.Count == 0 && _registration is null;

    protected override long NextDeadlineMicros => IsIdle ? long.MaxValue : Math.Min(_resendMicros, _queryMicros);

    /// <summary>Signs with these keys, whether they may sign or not.</summary>
    public static MemberChange Sign(MemberChange change,
        IEnumerable<(int Index, BfsCore.Model.Configuration.Administrator Key)> signers) =>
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

    /// <summary>Acts for a machine that takes a place by itself. Like that, it needs f+1 replicas' word.</summary>
    public void Register(RegistrationRequest request, Action confirmed)
    {
        _registration = new PendingRegistration(request, confirmed);
        (_resendMicros, _queryMicros, _intervalMicros) = (0, 0, FirstQueryMicros);
        WakeUpSoon();
    }

    public void Send(MemberChange change) => Send(change.Bytes.Span);

    public void Send(ReadOnlySpan<byte> change)
    {
        byte[] message = new byte[MemberMessage.MaxExtendedBytes];
        int size = MemberMessage.Write(message, null, 0, default, change);
        world.Network.CarryToReplicas(Address, message[..size]);
    }

    public void CheckInForce(Machine machine) => SimulationException.Require(
        machine.Replica.MembersInForce.Changes.All(change => _authorized.Contains(change.Digest)),
        $"{machine} has executed a change that was not authorized");

    /// <summary>At the end, each confirmed registration is in the state, and each replica uses its key.</summary>
    public void CheckRegistry(Machine machine, ClusterConfig members) => SimulationException.Require(
        AreConfirmed(members.Registry), $"{machine} has other registrations than those that were confirmed");

    public bool AreConfirmed(ClientRegistry registry) => registry.Records
        .Select(record => record with { Seconds = 0, HasLapsed = false }).SequenceEqual(Members.Registry.Records);

    public void CheckFollowed(ClientId client, MemberChange change) => SimulationException.Require(
        _authorized.Contains(change.Digest) && (Members.FindChange(change.Number) ?? change).Digest == change.Digest,
        $"{client} follows a change {change.Number} that is not in force");

    protected override void Tick(Instant now)
    {
        if (IsIdle)
        {
            return;
        }
        if (now.MonotonicMicros >= _resendMicros)
        {
            _pending.FindAll(attempt => attempt.IsDue).ForEach(attempt => Send(attempt.Change));
            if (_registration is not null)
            {
                Send(_registration.Request.Bytes);
            }
            _resendMicros = now.MonotonicMicros + (ResendMicros * (1 + (_intervalMicros / ResendMicros * 3)));
        }
        if (now.MonotonicMicros >= _queryMicros)
        {
            WantedChange wanted = _registration is null ? new(_pending[0].Change.Digest)
                : new(Number: RegistryPage.NumberOf(RegistryPage.IndexOf(_registration.Request.Record.Principal)));
            byte[] query = new byte[wanted.QueryBytes];
            MemberQuery.WriteFor(query, wanted);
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
        if (_registration is not null && RegistryPage.TryRead(answer.Change) is { } page)
        {
            OnPage(page, _registration, source);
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

    private void OnPage(RegistryPage page, PendingRegistration pending, SourceAddress source)
    {
        Registration wanted = pending.Request.Record;
        if (page.Records.Any(record => record with { Seconds = 0, HasLapsed = false } == wanted))
        {
            pending.Vouchers |= 1UL << (int)source.Value;
        }
        if (BitOperations.PopCount(pending.Vouchers) < world.Config.WeakQuorum)
        {
            return;
        }
        world.Note($"the registration of generation {wanted.Generation} is confirmed");
        ClientRegistry registry = Members.Registry.With(wanted);
        if (pending.Request.InvitationIn(Members) is { } used)
        {
            registry = registry.With(new Registration(used.Principal, 0) { Invitation = wanted.Invitation, Uses = 1 });
        }
        (Members, _registration) = (Members.With(registry), null);
        pending.Confirmed();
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

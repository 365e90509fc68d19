using System.Net;
using System.Net.Sockets;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Members;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Vfs;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Host.Clients;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Membership.Joining;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;
using BfsCore.Supervisor.KeyHolding;
using BfsTests.Chain;
using BfsTests.Replication;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsTests.Hosting;

/// <summary>Commands follow and change the members, against scripted replicas on loopback.</summary>
public sealed class MembershipClientTests : IDisposable
{
    private readonly TempDirectory _temp = new();
    private readonly KeySigner _administrator = new(InMemoryCluster.NewKeyPair(), () => 1);
    private readonly List<ScriptedReplica> _replicas = [];
    private readonly ClusterDirectory _directory;
    private readonly ClusterConfig _config;

    public MembershipClientTests()
    {
        _directory = new ClusterDirectory(_temp.Path);
        using var cluster = new InMemoryCluster(clients: 3);
        _config = cluster.Config with
        {
            Administrator = _administrator.PublicKey,
            Replicas = [.. Enumerable.Range(0, 4).Select(i => Start(i).Info)],
        };
        _replicas.ForEach(replica => replica.AnswerCalls(_config));
    }

    public void Dispose()
    {
        _replicas.ForEach(r => r.Dispose());
        _administrator.Dispose();
        _temp.Dispose();
    }

    private ScriptedReplica Start(int id)
    {
        _replicas.Add(new ScriptedReplica(id));
        return _replicas[^1];
    }

    private MemberChange After(MemberChange? last, MemberChange change) =>
        (change with { Number = (last?.Number ?? 0) + 1, Previous = last?.Digest ?? default }).SignedBy(_administrator);

    private MemberChange Revocation(MemberChange? last, int client) =>
        After(last, AdministeredCluster.Revocation(client));

    private MemberChange Replacement(MemberChange? last, int replica)
    {
        ReplicaInfo successor = Start(replica).Info;
        _replicas[^1].AnswerCalls(_config);
        return After(last, new MemberChange
        {
            Number = 0,
            Principal = replica,
            Host = successor.Host,
            Port = successor.Port,
            PublicKey = successor.PublicKey,
        });
    }

    private static void AssertChain(IEnumerable<MemberChange> found, params MemberChange[] expected) =>
        Assert.Equal(expected.Select(c => c.Digest), found.Select(c => c.Digest));

    private List<MemberChange> Kept() => MemberFiles.Read(_temp.Path, _config);

    private async Task RevokeAsync(TimeSpan patience)
    {
        ClusterConfig members = await MembershipClient.RefreshAsync(_directory, _config);
        await MembershipClient.MakeAsync(_directory, members,
            Revocation(members.Changes.Count > 0 ? members.Changes[^1] : null, 1), patience);
    }

    [Fact]
    public async Task A_replica_that_ignores_member_queries_blocks_no_change()
    {
        _replicas[3].KnowsMembers = false;
        await RevokeAsync(TimeSpan.FromSeconds(60));
        AssertChain(Kept(), Revocation(null, 1));
    }

    [Fact]
    public async Task A_liar_does_not_choose_the_change_to_build_on()
    {
        MemberChange first = Revocation(null, 0), vain = Revocation(null, 2);
        _replicas.ForEach(r => r.Chain = [first]);
        _replicas[1].Chain = [vain];
        await RevokeAsync(TimeSpan.FromSeconds(60));
        AssertChain(Kept(), first, Revocation(first, 1));
    }

    [Fact]
    public async Task Forged_answers_confirm_nothing()
    {
        MemberChange change = Revocation(null, 1);
        _replicas.ForEach(r => (r.Executes, r.ForgedFirst) = (false, change));
        var error = await Assert.ThrowsAsync<MembershipException>(() => RevokeAsync(TimeSpan.Zero));
        Assert.True(error.MayStillHappen);
        Assert.Empty(Kept());
    }

    [Fact]
    public async Task A_change_is_confirmed_by_a_quorum_only()
    {
        _replicas[2].Executes = _replicas[3].Executes = false;
        var error = await Assert.ThrowsAsync<MembershipException>(() => RevokeAsync(TimeSpan.FromMilliseconds(300)));
        Assert.True(error.MayStillHappen);
    }

    [Fact]
    public async Task Unsigned_answers_count_for_nothing()
    {
        _replicas.ForEach(r => (r.Signs, r.Chain) = (false, [Revocation(null, 0)]));
        AssertChain((await MembershipClient.FollowAsync(_directory, _config)).Changes);
    }

    /// <summary>The scripted replicas open no envelopes.</summary>
    [Fact]
    public async Task A_cluster_that_encrypts_is_never_asked_in_plaintext()
    {
        _replicas.ForEach(r => r.Chain = [Revocation(null, 0)]);
        ClusterConfig encrypted = _config with { Encryption = Encryption.Always };
        AssertChain((await MembershipClient.FollowAsync(_directory, encrypted)).Changes);
    }

    [Fact]
    public async Task One_correct_replica_leads_past_three_retired_ones()
    {
        MemberChange first = Replacement(null, 1), second = Replacement(first, 2), third = Replacement(second, 3);
        foreach (ScriptedReplica present in _replicas.Skip(4).Append(_replicas[0]))
        {
            present.Chain = [first, second, third];
        }
        AssertChain((await MembershipClient.RefreshAsync(_directory, _config)).Changes, first, second, third);
        AssertChain(Kept(), first, second, third);
    }

    [Fact]
    public async Task A_gap_in_the_files_is_filled()
    {
        MemberChange first = Revocation(null, 0), second = Revocation(first, 1);
        _replicas.ForEach(r => r.Chain = [first, second]);
        MemberFiles.Keep(_directory, second);
        await MembershipClient.RefreshAsync(_directory, _config.After(Kept()));
        AssertChain(Kept(), first, second);
    }

    /// <summary>Earlier builds confirmed changes that a power failure could still undo.</summary>
    [Fact]
    public async Task Files_of_changes_that_were_undone_give_way()
    {
        MemberChange lost = Revocation(null, 0), alsoLost = Revocation(lost, 1), made = Revocation(null, 2);
        MemberFiles.Keep(_directory, lost);
        MemberFiles.Keep(_directory, alsoLost);
        _replicas.ForEach(r => r.Chain = [made]);
        _replicas[3].Chain = [lost, alsoLost];
        AssertChain((await MembershipClient.RefreshAsync(_directory, _config.After(Kept()))).Changes, made);
        AssertChain(Kept(), made);
        Assert.Equal(2, Directory.GetFiles(Path.Combine(_directory.Members, "superseded")).Length);
    }

    [Fact]
    public async Task Changes_that_only_this_machine_still_has_are_submitted_again()
    {
        MemberChange first = Revocation(null, 0), second = Revocation(first, 1);
        Assert.Empty((await UndoneChanges.RestoreAsync(_directory, _config.After([first, second]))).Lost);
        Assert.All(_replicas, replica => AssertChain(replica.Chain, first, second));
    }

    [Fact]
    [Trait("Category", "Slow")]
    public async Task An_undone_acceptance_that_has_expired_is_reported_and_the_next_change_takes_its_place()
    {
        byte[] secret = new byte[Invitation.SecretBytes];
        using KeySigner invitationKey = MemberInvitation.KeyOf(secret);
        var spare = new ClientInfo(new ClientId(Limits.FirstClientId + 3), "", default, RootSquash: false, []);
        ClusterFile.Write(_directory.ClusterFile, _config with { Clients = [.. _config.Clients, spare] });
        ClusterFounder.MakePrivate(_directory.Keys);
        KeyFiles.Create(_directory.ClientKey(spare.Id));
        using KeySigner own = KeyFiles.Open(_directory.ClientKey(spare.Id));
        MemberChange offer = TestChain.Invitation(spare.Id.Value) with { InvitationKey = invitationKey.PublicKey };
        ClusterConfig invited = Next(ClusterFile.Read(_directory.ClusterFile), offer);
        ClusterConfig undone = Next(invited.Then([ChangeOf.Acceptance(offer, own.PublicKey).ProposedTo(invited)
            .SignedBy(invited, invitationKey).SignedBy(invited, own)]), TestChain.Window(2));
        new Installation(_directory).PutCluster(undone);
        _replicas.ForEach(r => (r.Chain, r.Executes) = ([.. invited.Changes], false));

        var restoring = UndoneChanges.RestoreAsync(_directory, undone);
        var again = new Admission(_directory, MemberInvitation.For(invited, invited.Changes[0], secret),
            new Placement([], null), default);
        Assert.Contains("ask for a new invitation", Assert.Throws<CommandException>(() => again.Run()).Message);
        AssertChain((await restoring).Lost, [.. undone.Changes.Skip(1)]);

        var changes = new MemberChanges(_directory);
        TestChain.AssertSame(invited, changes.Members);
        _replicas.ForEach(r => r.Executes = true);
        Assert.Equal(2, changes.Make(AdministeredCluster.Revocation(0), _administrator)!.Number);
        Assert.Equal(2, Directory.GetFiles(Path.Combine(_directory.Members, "superseded")).Length);
        Assert.True(File.Exists(_directory.ClientKey(spare.Id)));
    }

    [Fact]
    public void A_file_that_its_successor_does_not_name_is_skipped()
    {
        MemberChange second = Revocation(Revocation(null, 0), 1);
        MemberFiles.Keep(_directory, Revocation(null, 2));
        MemberFiles.Keep(_directory, second);
        AssertChain(Kept(), second);
    }

    [Fact]
    public void A_key_holder_signs_the_statements_of_its_own_replica_only()
    {
        byte[] statement = MemberMessage.Statement(new ReplicaId(1), 1, Revocation(null, 0).Digest);
        Assert.True(SigningRule.Allows(statement, new ReplicaId(1), 4, lastCounter: 1));
        Assert.False(SigningRule.Allows(statement, new ReplicaId(2), 4, lastCounter: 1));
    }

    [Fact]
    public async Task A_long_extended_chain_is_fetched_past_a_liar()
    {
        int[] board = [.. Enumerable.Range(40, Administrators.MaxCount)];
        ClusterConfig chain = Next(_config, ChangeOf.Administrators(TestChain.Board(1, board)));
        ClusterConfig fork = Next(_config, TestChain.Window(1));
        for (int i = 0; i < 40; i++)
        {
            (chain, fork) = (chain.Make(TestChain.Window(2), 40), Next(fork, TestChain.Window(1)));
        }
        _replicas.ForEach(r => r.Chain = [.. chain.Changes]);
        _replicas[0].Chain = [.. Next(fork, TestChain.Window(1)).Changes];
        TestChain.AssertSame(chain, await MembershipClient.RefreshAsync(_directory, _config));
        AssertChain(Kept(), [.. chain.Changes]);
    }

    [Fact]
    public async Task A_refusal_gives_its_reason()
    {
        MemberChange invitation = ChangeOf.Invitation(TestChain.Replacement(1, TestChain.Joiner),
            TestChain.Key(TestChain.Invited), long.MaxValue);
        ClusterConfig invited = Next(_config, invitation);
        MemberChange Acceptance(int key) =>
            invited.Sign(ChangeOf.Acceptance(invitation, TestChain.Key(key)), TestChain.Invited, key);
        async Task<RefusalReason?> RefusalOf(MemberChange change, MemberChange? rival = null)
        {
            _replicas.ForEach(r => (r.Chain, r.Rival) = ([.. invited.Changes], rival));
            var error = await Assert.ThrowsAsync<MembershipException>(
                () => MembershipClient.MakeAsync(_directory, invited, change, TimeSpan.FromSeconds(60)));
            Assert.False(error.MayStillHappen);
            return error.Reason;
        }
        MemberChange settings = Next(invited, TestChain.Window(2)).Changes[^1];

        Assert.Equal(RefusalReason.TooFewSignatures, await RefusalOf(settings.With([])));
        Assert.Equal(RefusalReason.Expired,
            await RefusalOf(Next(invited, invitation with { ExpiresNanos = 1 }).Changes[^1]));
        Assert.Equal(RefusalReason.Outdated, await RefusalOf(Acceptance(TestChain.Joiner), rival: settings));
        Assert.Equal(RefusalReason.AlreadyUsed,
            await RefusalOf(Acceptance(TestChain.Joiner), rival: Acceptance(TestChain.Thief)));
    }

    [Theory]
    [InlineData(-48, 1, false)]
    [InlineData(48, -1, true)]
    public void An_invitation_expires_by_the_replicas_clocks(int replicasAheadHours, int leftHours, bool isExpired)
    {
        ClusterFile.Write(_directory.ClusterFile, _config);
        _replicas.ForEach(r => r.ClockAhead = TimeSpan.FromHours(replicasAheadHours));
        // A liar claims the opposite.
        _replicas[0].ClockAhead = TimeSpan.FromHours(-10 * replicasAheadHours);
        long expires = DateTimeOffset.UtcNow.AddHours(replicasAheadHours + leftHours).ToUnixTimeSeconds();
        MemberChange? Invite() => new MemberChanges(_directory, new Caution(DryRun: false, Force: true))
            .Make(Successor(expires * 1_000_000_000), _administrator);

        if (isExpired)
        {
            Assert.Contains("expired", Assert.Throws<CommandException>(Invite).Message);
        }
        else
        {
            Assert.NotNull(Invite());
        }
    }

    [Fact]
    public void One_proposal_retires_a_founders_key_and_invites_its_successor()
    {
        ClusterDirectory[] machines = [.. Enumerable.Range(0, 4).Select(i => new ClusterDirectory(_temp.File($"{i}")))];
        Array.ForEach(machines, machine => ClusterFounder.MakePrivate(machine.Keys));
        ClusterConfig founded = _config with
        {
            Administrators = new([.. machines.Select((machine, i) =>
                new Administrator($"operator-{i}", KeyFiles.Create(machine.AdministratorKey)))], Threshold: 2),
        };
        Array.ForEach(machines, machine => ClusterFile.Write(machine.ClusterFile, founded));
        _replicas.ForEach(replica => replica.AnswerCalls(founded));
        MemberChanges On(int machine, bool keeps = false) =>
            new(machines[machine], new Caution(DryRun: false, Force: true)) { KeepsAdministrator = keeps };
        MemberChange[] drafts = OperatorSeat.WithRetirement(founded, Successor(long.MaxValue));
        using KeySigner first = KeyFiles.Open(machines[0].AdministratorKey);
        MemberChange retirement = drafts[0].ProposedTo(founded).SignedBy(founded, first);
        ClusterConfig retired = founded.Then([retirement]);
        MemberChange[] proposal = [retirement, drafts[1].ProposedTo(retired).SignedBy(retired, first)];

        MemberChanges inviter = On(0), keeper = On(0, keeps: true);
        Assert.Null(inviter.Make(Successor(long.MaxValue)) ?? keeper.Make(Successor(long.MaxValue)));
        Assert.True(inviter.Proposed is { Kind: ChangeKind.Invitation, Principal: 3, Number: 2, IsMovable: true });
        Assert.Equal(1, keeper.Proposed!.Number);

        // The key that retires completes the first change, but cannot sign the second.
        Assert.Empty(On(3).Sign(proposal, () => true));
        Assert.All(_replicas, replica => Assert.Empty(replica.Chain));
        Assert.Equal(2, On(1).Sign(proposal, () => true).Count);
        ClusterConfig members = ClusterFile.Read(machines[1].ClusterFile);
        Assert.Equal((3, 3), (members.Administrators.Keys.Count, Assert.Single(members.Invitations).Principal));
        Assert.Contains("retired key of operator-3",
            Assert.Throws<CommandException>(() => On(3).Make(TestChain.Window(2))).Message);
    }

    [Fact]
    public void A_machine_whose_clients_are_revoked_is_told_so()
    {
        ClusterFounder.MakePrivate(_directory.Keys);
        ClusterFile.Write(_directory.ClusterFile, _config);
        MemberFiles.Keep(_directory, Revocation(null, 0));
        ClientId id = _config.Clients[0].Id;
        KeyFiles.Create(_directory.ClientKey(id));
        ClusterConfig members = ClusterFile.Read(_directory.ClusterFile);
        void Mount(ClientId? client) => RelayProcess.Run(
            new RelayPlan(_directory, client, _temp.Path, new MountOptions(), ""), NullLogger.Instance,
            _ => members, _ => Assert.Fail("mounted"));

        Assert.All<Action>([() => Mount(null), () => Mount(id), () => ClientIdentity.Take(_directory, members)],
            use => Assert.Contains($"have revoked client {id.Value}", Assert.ThrowsAny<Exception>(use).Message));
    }

    private MemberChange Successor(long expiresNanos) => ChangeOf.Invitation(
        new MemberChange { Number = 0, Principal = 3, Host = "127.0.0.1", Port = _config.Replicas[3].Port },
        TestChain.Key(TestChain.Invited), expiresNanos);

    private ClusterConfig Next(ClusterConfig members, MemberChange draft) =>
        members.Then([draft.ProposedTo(members).SignedBy(members, _administrator)]);

    /// <summary>Answers monitors and member queries, and executes the next change at once.</summary>
    private sealed class ScriptedReplica : IDisposable
    {
        private readonly Socket _socket = LoopbackPeers.Bind();
        private readonly KeySigner _key = new(InMemoryCluster.NewKeyPair(), () => 1);
        private readonly Thread _thread;
        private volatile bool _stops;
        private volatile CallServer? _calls;

        public ScriptedReplica(int id)
        {
            Info = new ReplicaInfo(new ReplicaId(id), "127.0.0.1", LoopbackPeers.PortOf(_socket), _key.PublicKey);
            _thread = new Thread(Run) { IsBackground = true };
            _thread.Start();
        }

        public ReplicaInfo Info { get; }
        public MemberChange[] Chain { get; set; } = [];
        public bool KnowsMembers { get; set; } = true;
        public bool Signs { get; set; } = true;
        public bool Executes { get; set; } = true;
        public TimeSpan ClockAhead { get; set; }

        /// <summary>Executed in place of the next change that arrives.</summary>
        public MemberChange? Rival { get; set; }

        /// <summary>Before each answer come two that vouch for this change: unsigned, and wrongly signed.</summary>
        public MemberChange? ForgedFirst { get; set; }

        public void AnswerCalls(ClusterConfig cluster)
        {
            var calls = new CallServer(cluster, Info.Id);
            calls.On(Questions.Status, (_, _) => new MonitorAnswer { Id = Info.Id.Value });
            calls.On(Questions.Clock, (_, _) => new ClockReading(new ClusterClock(ClockAhead).NowNanos, 0));
            _calls = calls;
        }

        public void Dispose()
        {
            _stops = true;
            _thread.Join();
            _socket.Dispose();
            _key.Dispose();
        }

        private void Run()
        {
            byte[] buffer = new byte[65_536];
            while (!_stops)
            {
                if (_socket.Poll(10_000, SelectMode.SelectRead))
                {
                    EndPoint source = new IPEndPoint(IPAddress.Any, 0);
                    int length = _socket.ReceiveFrom(buffer, ref source);
                    Handle(buffer.AsSpan(0, length), source);
                }
            }
        }

        private void Handle(ReadOnlySpan<byte> message, EndPoint source)
        {
            MemberChange? last = Chain.LastOrDefault();
            if (MonitorProtocol.TryReadHeader(message, MonitorProtocol.Query, message.Length, out _))
            {
                if (_calls?.Answer(message, default) is { } answer)
                {
                    _socket.SendTo(answer, source);
                }
            }
            else if (KnowsMembers && MemberQuery.TryParse(message, out Digest wanted))
            {
                uint serial = (uint)MemberQuery.SerialOf(message);
                byte[] signature = new byte[MemberMessage.SignatureBytes];
                if (ForgedFirst is { } forged)
                {
                    Send(forged, forged, 0, [], source);
                    Send(forged, forged, serial, signature, source);
                }
                _key.Sign(MemberMessage.Statement(Info.Id, last?.Number ?? 0, last?.Digest ?? default), signature);
                long number = MemberQuery.NumberOf(message);
                MemberChange? asked = wanted.IsZero && number == 0 ? last
                    : Array.Find(Chain, c => c.Digest == wanted || c.Number == number);
                Send(last, asked, serial, Signs ? signature : [], source, message.Length);
            }
            else if (Executes && MemberMessage.TryParse(message, out MemberMessage member)
                && MemberChange.TryParse(member.Change, out MemberChange change)
                && change.Previous == (last?.Digest ?? default))
            {
                Chain = [.. Chain, Rival ?? change];
            }
        }

        private void Send(MemberChange? last, MemberChange? change, uint serial, byte[] signature, EndPoint to,
            int maxBytes = MemberMessage.MaxBytes)
        {
            byte[] answer = new byte[maxBytes];
            _socket.SendTo(answer.AsSpan(0, MemberMessage.Write(answer, Info.Id, last?.Number ?? 0,
                last?.Digest ?? default, change is null ? default : change.Bytes.Span, serial, signature, maxBytes)),
                to);
        }
    }
}

using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsTests.Replication;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>Extended changes in the engine: execution, replay, state transfer and rollback.</summary>
public sealed class AgreedChangeTests : IDisposable
{
    private static readonly MemberChange s_handOver = ChangeOf.Administrators(Board(2, Ann, Bob, Eve));

    private readonly AdministeredCluster _cluster = new(period: 4);

    private InMemoryCluster Wire => _cluster.Cluster;

    private ClusterConfig Members => _cluster.Founding.After(_cluster.Changes);

    public void Dispose() => _cluster.Dispose();

    private void Make(MemberChange draft, params int[] keys)
    {
        _cluster.Changes.Add(keys.Length == 0 ? _cluster.SignNext(draft) : Members.Sign(draft, keys));
        _cluster.Send(_cluster.Changes[^1]);
    }

    private void AssertInForce() =>
        Assert.All(_cluster.Replicas, replica => AssertSame(Members, replica.MembersInForce));

    private MemberChange Invite(long validNanos)
    {
        MemberChange invitation =
            ChangeOf.Invitation(_cluster.Addition(), Key(Invited), Wire.Now.WallNanos + validNanos);
        Make(invitation);
        KeySigner own = Wire.SignerOf(_cluster.Addition().PublicKey);
        return Members.Sign(ChangeOf.Acceptance(invitation, own.PublicKey), Invited).SignedBy(Members, own);
    }

    /// <summary>Replica 3 requests a change without checking it.</summary>
    private void RequestUnchecked(MemberChange change, params int[] receivers)
    {
        byte[] operation = MemberRequest.Write(change.Bytes.Span);
        MessageFormat format = Members.Format;
        byte[] request = new byte[Request.SizeFor(operation.Length, format) + Request.SignatureBytes];
        Request.MarkSigned(request, Request.Write(request, format, new ClientId(3), 0,
            readOnly: false, 0, _cluster.Replicas[3].Keys.NextCounter(), Request.AllReplicas,
            RequestFlags.None, operation));
        _cluster.Replicas[3].Keys.SignRequest(request);
        Array.ForEach(receivers, to => Wire.Inject(to, 3, request));
        _cluster.Pass(100_000);
    }

    [Fact]
    public void A_hand_over_applies_the_new_threshold_also_to_a_liars_change()
    {
        Make(s_handOver);
        MemberChange revocation = AdministeredCluster.Revocation(0);
        foreach (MemberChange forged in (MemberChange[])[Members.Sign(revocation, Ann), _cluster.SignBasic(revocation)])
        {
            _cluster.Send(forged);
            RequestUnchecked(forged, 0, 1, 2);
        }
        AssertInForce();
        Make(revocation, Ann, Eve);
        AssertInForce();
        Assert.Equal(-1, _cluster.Add());
    }

    [Fact]
    public void Extended_changes_wait_for_version_8()
    {
        using var earlier = new AdministeredCluster(speaks: 7);
        earlier.Send(earlier.SignNext(s_handOver));
        Assert.All(earlier.Replicas, replica => Assert.Empty(replica.MembersInForce.Changes));
    }

    [Fact]
    public void A_cluster_that_begins_with_version_8_needs_no_announcement_for_extended_changes()
    {
        using var created = new AdministeredCluster(firstVersion: 8);
        created.Cluster.Ended.Add(3);
        created.Send(created.SignNext(s_handOver));
        Assert.All(created.Replicas[..3], replica => Assert.Single(replica.MembersInForce.Changes));
    }

    [Fact]
    public void An_invited_client_works()
    {
        _cluster.Changes.Add(Invite(validNanos: 60_000_000_000));
        _cluster.Send(_cluster.Changes[^1]);
        Assert.Equal(1, _cluster.Add(AdministeredCluster.Spare));
    }

    [Fact]
    public void An_acceptance_that_is_ordered_too_late_does_nothing_and_blames_no_primary()
    {
        MemberChange acceptance = Invite(validNanos: 1_000_000_000);
        _cluster.Pass(1_000_000);
        _cluster.Work(1);
        SeqNum before = _cluster.Replicas[0].LastCommitted;
        _cluster.Send(acceptance);
        Assert.Equal(before, _cluster.Replicas[0].LastCommitted);

        RequestUnchecked(acceptance, 1, 2);
        _cluster.Pass(10_000_000, 50_000);
        Assert.True(_cluster.Replicas[0].LastCommitted > before);
        Assert.All(_cluster.Replicas, replica => Assert.Equal(default, replica.View));
        AssertInForce();
    }

    [Fact]
    public void An_acceptance_that_is_undone_and_has_expired_gives_no_rights_and_blocks_no_change()
    {
        MemberChange lost = Invite(validNanos: 1_000_000_000);
        _cluster.Work(1);
        _cluster.Pass(1_000_000);
        // The files have outlasted the batch.
        Array.ForEach(_cluster.MemberFiles, files => files[lost.Number] = lost);
        _cluster.RestartCleanly(0, 1, 2, 3);
        _cluster.Replicas.ForEach(replica => replica.Keys.Replace(lost.Principal, lost.PublicKey));

        Assert.Equal(-1, _cluster.Add(AdministeredCluster.Spare));
        Assert.Equal(-1, _cluster.Read(AdministeredCluster.Spare, RequestKind.ReadOnly));
        AssertInForce();

        _cluster.Changes.Add(Invite(validNanos: 60_000_000_000));
        _cluster.Send(_cluster.Changes[^1]);
        Assert.Equal(2, _cluster.Add(AdministeredCluster.Spare));
        Assert.All(_cluster.MemberFiles,
            files => Assert.Equal(_cluster.Changes.Select(c => c.Digest), files.Values.Select(c => c.Digest)));
    }

    [Fact]
    public void The_log_alone_restores_the_chain_after_a_power_failure()
    {
        Make(s_handOver);
        Make(Window(2), Ann, Bob);
        _cluster.PassCheckpoint();
        _cluster.RestartCleanly(0, 1);
        Make(AdministeredCluster.Revocation(1), Bob, Eve);
        _cluster.FailPower(0, 1, 2, 3);
        Array.ForEach(_cluster.MemberFiles, files => files.Clear());
        _cluster.Boot(0, 1, 2, 3);
        _cluster.Work(1);
        Make(Window(1), Ann, Eve);
        _cluster.Work(1);
        AssertInForce();
    }

    [Fact]
    public void A_replica_that_fetches_the_state_keeps_no_change_with_wrong_signatures()
    {
        Wire.Filter = (to, from, _) => to != 3 && from != 3;
        int[] board = [.. Enumerable.Range(40, Administrators.MaxCount)];
        Make(ChangeOf.Administrators(Board(2, board)));
        for (int i = 0; i < 3; i++)
        {
            Make(Window(2), 40, 41);
        }
        _cluster.Work(20);
        int forged = 0;
        Wire.Filter = (to, from, message) =>
        {
            // Replica 0 answers first.
            if (to == 3 && from == 0 && MemberMessage.TryParse(message, out MemberMessage answer)
                && answer.Change.Length > ChangeEncoding.StubBytes && answer.Replica.Value == 0)
            {
                message[MemberMessage.HeaderBytes + answer.Change.Length - 1] ^= 1;
                forged++;
            }
            return true;
        };
        _cluster.Pass(3_000_000);
        Assert.True(forged >= _cluster.Changes.Count);
        Assert.Equal(_cluster.Changes.Select(c => c.Bytes.ToArray()),
            _cluster.Replicas[3].MembersInForce.Changes.Select(c => c.Bytes.ToArray()));
        Assert.Equal(_cluster.Changes.Select(c => c.Bytes.ToArray()),
            _cluster.MemberFiles[3].Values.Select(c => c.Bytes.ToArray()));
    }

    [Fact]
    public void A_hand_over_that_is_rolled_back_leaves_the_former_administrator_in_force()
    {
        ClusterConfig founding = Found(Administrators.Single(Key(Ann)));
        MemberChange handOver = founding.Sign(ChangeOf.Administrators(Board(1, Bob)), Ann);
        MemberChange other = founding.Sign(Window(2), Ann);
        var members = new BfsCore.Engine.ReplicatedState.Members(founding);
        members.Add(handOver, isVerified: true);
        members.Follow(handOver.Digest);
        Assert.Equal(Key(Bob), members.InForce.Administrator.ToArray());

        members.Follow(default);
        Assert.Null(members.InForce.Refuses(other));
        members.Follow(other.Digest);
        members.Add(other, isVerified: false);
        Assert.Equal((2, true), (members.InForce.WindowSize, members.InForce.Authority.AcceptsBasicEncoding));
    }

    [Fact]
    public void A_replica_that_moves_keeps_voting()
    {
        var learned = new List<MemberChange>();
        Wire.Clients[0].MembersChanged = learned.Add;
        Make(ChangeOf.Address(new ReplicaId(3), "elsewhere", 1));
        Assert.Equal(ChangeKind.Address, Assert.Single(learned).Kind);
        Assert.False(_cluster.Replicas[3].IsReplaced || _cluster.Replicas[3].IsSilent);
        Wire.Ended.Add(2);
        Assert.Equal(1, _cluster.Add());
    }

    [Fact]
    public void A_client_that_was_away_follows_a_hand_over_to_the_successors()
    {
        int absent = Limits.FirstClientId + 1;
        Wire.Filter = (to, from, _) => to != absent && from != absent;
        Make(s_handOver);
        foreach (int replica in (int[])[3, 2])
        {
            ECParameters key = InMemoryCluster.NewKeyPair();
            MemberChange invitation =
                ChangeOf.Invitation(AdministeredCluster.Replacement(replica, key), Key(30 + replica), long.MaxValue);
            Make(invitation, Ann, Bob);
            using var own = new KeySigner(key, () => 1);
            _cluster.Changes.Add(
                Members.Sign(ChangeOf.Acceptance(invitation, own.PublicKey), 30 + replica).SignedBy(Members, own));
            _cluster.Send(_cluster.Changes[^1]);
            _cluster.StartSuccessor(replica, key);
            _cluster.Pass(12_000_000, 50_000);
            _cluster.Work(3);
        }
        Wire.Filter = (_, _, _) => true;
        Wire.Ended.Add(1);
        Assert.NotNull(_cluster.Add(client: 1));
        AssertSame(Members, Wire.Clients[1].Members);
    }
}

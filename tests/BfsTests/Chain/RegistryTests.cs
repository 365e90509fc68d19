using BfsCore;
using BfsCore.Messages;
using BfsCore.Model.Configuration;
using BfsSim.Combined;
using BfsTests.Replication;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>The replicas keep the clients that join by themselves in the state, and not in the chain.</summary>
public sealed class RegistryTests : IDisposable
{
    private const int Uses = 15, Index = AdministeredCluster.Spare, Place = Limits.FirstClientId + Index;
    private const int GuestKeys = 200;
    private const long Second = 1_000_000;

    private readonly AdministeredCluster _cluster = new();

    public RegistryTests() => Make(Invitation(ClientPlaces.FirstStandingId, expiresNanos: long.MaxValue) with
    {
        Uses = Uses,
        SilenceSeconds = ChangeRules.MinSilenceSeconds,
    });

    private ClusterConfig Members => _cluster.Replicas[0].MembersInForce;

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void Five_times_as_many_clients_as_places_join_and_lapse_and_nothing_grows()
    {
        List<byte[]> requests = [];
        for (int guest = 1; guest <= Uses; guest++)
        {
            requests.Add(Request(guest));
            _cluster.Send(requests[^1]);
            AssertHolder(guest);
            AwaitLapse();
        }
        requests.Add(Request(Uses + 1));
        requests.ForEach(_cluster.Send);

        Assert.All(_cluster.Replicas, replica =>
        {
            Assert.True(replica.MembersInForce.Clients[Index] is { IsRevoked: true, Generation: Uses });
            Assert.Equal((1, 2, 0), (replica.MembersInForce.Changes.Count,
                replica.MembersInForce.Registry.Records.Count(), (int)replica.View.Value));
        });
        Assert.All(_cluster.MemberFiles, files => Assert.Single(files));
        Assert.Empty(Members.Invitations);
    }

    [Fact]
    public void A_replayed_request_does_not_admit_a_guest_that_has_lapsed()
    {
        byte[] request = Request(1);
        _cluster.Send(request);
        AwaitLapse();
        _cluster.Send(request);
        Assert.True(Members.Clients[Index] is { IsRevoked: true, Generation: 1 });
        Assert.Equal(Uses - 1, Members.Invitations[0].Uses);
    }

    [Fact]
    public void A_guest_outlasts_a_power_failure_and_reaches_a_replica_that_has_lost_its_disk()
    {
        _cluster.Send(Request(1));
        _cluster.FailPower(0, 1, 2, 3);
        _cluster.Boot(0, 1, 2, 3);
        _cluster.Work(1);
        _cluster.LoseDisk(3);
        _cluster.PassCheckpoint();
        _cluster.PassCheckpoint();
        _cluster.Boot(3);
        _cluster.PassCheckpoint();
        _cluster.Pass(Second);

        Assert.All(_cluster.Replicas, replica =>
            Assert.Equal(Key(GuestKeys + 1), replica.Applied.Clients[Index].PublicKey.ToArray()));
    }

    [Fact]
    public void No_replica_uses_the_key_of_a_guest_before_its_registration_is_durable()
    {
        _cluster.Cluster.Logs.ForEach(log => log.SyncWanted = _ => { });
        _cluster.Send(Request(1));

        Assert.True(Members.Clients[Index].Exists);
        Assert.All(_cluster.Replicas, replica => Assert.False(replica.Applied.Clients[Index].Exists));
    }

    [Fact]
    public void A_restarted_replica_keeps_the_counter_that_protects_a_guest_from_replayed_keys()
    {
        _cluster.Send(Request(1));
        AwaitLapse();
        _cluster.Send(Request(2));
        ulong counter = ClientCounters.Marked(7, generation: 2);
        _cluster.Cluster.Stores[1].SaveCounter(Place, counter);

        _cluster.RestartCleanly(1);
        _cluster.Add(kind: RequestKind.Durable);
        _cluster.Pass(Second);

        AssertHolder(2);
        Assert.Equal(counter, _cluster.Cluster.Stores[1].LoadCounter(Place));
    }

    [Fact]
    public void A_change_for_a_place_that_a_guest_has_taken_does_nothing_and_blames_no_primary()
    {
        MemberChange addition = _cluster.SignNext(_cluster.Addition());
        _cluster.Send(Request(1));
        _cluster.Send(addition);
        _cluster.Pass(3 * Second);

        AssertHolder(1);
        Assert.All(_cluster.Replicas, replica => Assert.Equal(0, replica.View.Value));
    }

    [Fact]
    public void A_revocation_that_comes_after_the_lapse_executes_and_spares_the_next_guest()
    {
        _cluster.Send(Request(1));
        MemberChange revocation = _cluster.SignNext(ChangeOf.Revocation(Members, new ClientId(Place)));
        AwaitLapse();
        _cluster.Send(Request(2));
        _cluster.Send(revocation);

        Assert.Equal(revocation.Digest, Members.LastDigest);
        AssertHolder(2);
    }

    [Fact]
    public void A_withdrawal_that_comes_after_the_last_use_executes()
    {
        Make(Invitation(ClientPlaces.FirstStandingId, expiresNanos: long.MaxValue) with { Uses = 1 });
        MemberChange withdrawal = _cluster.SignNext(ChangeOf.Withdrawal(ClientPlaces.FirstStandingId));
        _cluster.Send(Request(1));
        Assert.Empty(Members.Invitations);

        _cluster.Send(withdrawal);

        Assert.Equal(withdrawal.Digest, Members.LastDigest);
    }

    [Fact]
    public void An_invitation_that_has_expired_admits_nobody()
    {
        Make(Invitation(ClientPlaces.FirstStandingId, expiresNanos: _cluster.Cluster.Now.WallNanos + 2_000_000_000) with
        {
            Uses = Uses,
        });
        _cluster.Pass(3 * Second);
        _cluster.Send(Request(1));
        Assert.True(Members is { Changes.Count: 2, Registry.IsEmpty: true });
    }

    private void Make(MemberChange draft)
    {
        _cluster.Changes.Add(_cluster.SignNext(draft));
        _cluster.Send(_cluster.Changes[^1]);
    }

    private byte[] Request(int guest) => RegistrationRequest.Sign(
        Registration.Guest(Members.Clients[Index], _cluster.Changes[^1], Key(GuestKeys + guest)), Members,
        NumberedKey.Of(Invited), NumberedKey.Of(GuestKeys + guest)).Bytes;

    private void AwaitLapse()
    {
        _cluster.Pass((ChangeRules.MinSilenceSeconds + 3) * Second, stepMicros: 200_000);
        Assert.True(Members.Clients[Index].IsRevoked);
    }

    private void AssertHolder(int guest) => Assert.All(_cluster.Replicas, replica =>
    {
        Assert.True(replica.Applied.Clients[Index].Exists);
        Assert.Equal(Key(GuestKeys + guest), replica.Applied.Clients[Index].PublicKey.ToArray());
    });
}

using BfsCore;
using BfsCore.Model.Configuration;
using BfsSim.Combined;
using BfsTests.Replication;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>Without disk durability, a power failure undoes registrations and changes. Only changes return.</summary>
public sealed class RegistryPowerFailureTests : IDisposable
{
    private const int Index = AdministeredCluster.Spare, Founder = 1;

    private readonly AdministeredCluster _cluster = new(firstVersion: ProtocolVersion.Latest,
        adjust: config => config with { Durability = Durability.Memory });

    public RegistryPowerFailureTests() =>
        Make(Invitation(ClientPlaces.FirstStandingId, expiresNanos: long.MaxValue) with { Uses = 9 });

    private ClusterConfig Members => _cluster.Replicas[0].MembersInForce;

    public void Dispose() => _cluster.Dispose();

    [Fact]
    public void A_revocation_after_an_undone_registration_is_repeated()
    {
        Register(Joiner);
        Revoke(Founder);
        FailPower();
        Assert.True(Members.Clients[Founder].IsRevoked);
    }

    [Fact]
    public void The_changes_after_the_revocation_of_a_guest_are_repeated()
    {
        Register(Joiner);
        Revoke(Index);
        Revoke(Founder);
        FailPower();
        Assert.Equal(-1, _cluster.Add(Founder));
    }

    [Fact]
    public void An_undone_revocation_of_a_guest_does_not_revoke_the_next_one()
    {
        Register(Joiner);
        Revoke(Index);
        FailPower();
        Register(Eve);
        _cluster.Pass(2_000_000);
        Assert.True(Members.Clients[Index].Exists);
    }

    private void Make(MemberChange draft)
    {
        _cluster.Changes.Add(_cluster.SignNext(draft));
        _cluster.Send(_cluster.Changes[^1]);
    }

    private void Revoke(int client)
    {
        Make(ChangeOf.Revocation(Members, Members.Clients[client].Id));
        Assert.True(Members.Clients[client].IsRevoked);
    }

    private void Register(int key)
    {
        _cluster.Send(RegistrationRequest.Sign(
            Registration.Guest(Members.Clients[Index], _cluster.Changes[0], Key(key)), Members,
            NumberedKey.Of(Invited), NumberedKey.Of(key)).Bytes);
        Assert.Equal(Key(key), Members.Clients[Index].PublicKey.ToArray());
    }

    private void FailPower()
    {
        _cluster.FailPower(0, 1, 2, 3);
        _cluster.Boot(0, 1, 2, 3);
        _cluster.Work(1);
        _cluster.Pass(3_000_000);
        Assert.True(Members is { Registry.IsEmpty: true, Changes.Count: > 0 });
    }
}

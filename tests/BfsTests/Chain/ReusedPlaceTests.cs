using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.State;
using BfsTests.Replication;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Chain;

/// <summary>A place keeps nothing of its previous holder (docs/internals/membership.md, "Places").</summary>
public sealed class ReusedPlaceTests
{
    private const int Index = 1, Place = Limits.FirstClientId + Index;
    private const long SecondMicros = 1_000_000;

    [Fact]
    public void The_replicas_discard_the_session_keys_of_the_previous_holder()
    {
        using var cluster = new AdministeredCluster();
        Assert.All(cluster.Replicas, replica => Assert.True(replica.Keys.KnowsClient(Index)));

        Reuse(cluster);

        Assert.All(cluster.Replicas, replica => Assert.False(replica.Keys.KnowsClient(Index)));
    }

    /// <summary>The next holder's counter starts again, so only the mark tells the old messages from its own.</summary>
    [Fact]
    public void A_NEW_KEY_of_an_earlier_generation_is_refused_even_under_the_same_public_key()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        cluster.Pass(SecondMicros);
        ClientInfo first = cluster.Config.Clients[Index];
        cluster.Replicas[0].Keys.Replace(first, first with { Generation = 1 });

        RawClient earlier = new RawClient(cluster, Index).Start();

        Assert.Equal(earlier.Session, cluster.Replicas[1].Keys.ClientSession(Index));
        Assert.False(cluster.Replicas[0].Keys.KnowsClient(Index));
    }

    [Fact]
    public void The_service_is_told_to_forget_the_previous_holder()
    {
        ForgettingService[] services = [new(), new(), new(), new()];
        using var cluster = new AdministeredCluster(service: replica => services[replica]);

        Reuse(cluster);

        Assert.All(services, service => Assert.Equal(Place, service.Forgotten));
    }

    /// <summary>The administrator revokes a founder, and gives its place to another key.</summary>
    private static void Reuse(AdministeredCluster cluster)
    {
        Make(cluster, ChangeOf.Revocation(cluster.Replicas[0].MembersInForce, new ClientId(Place)));
        Make(cluster, new MemberChange
        {
            Number = 0,
            Principal = Place,
            Name = "next",
            PublicKey = TestChain.Key(TestChain.Joiner),
            Generation = 1,
        });
        Assert.All(cluster.Replicas, replica => Assert.Equal(1, replica.Applied.Clients[Index].Generation));
    }

    private static void Make(AdministeredCluster cluster, MemberChange draft)
    {
        cluster.Changes.Add(cluster.SignNext(draft));
        cluster.Send(cluster.Changes[^1]);
        cluster.Pass(SecondMicros);
    }

    private sealed class ForgettingService : IService
    {
        /// <summary>The last place that it was told to forget.</summary>
        public int Forgotten { get; private set; }

        public void Open(StateRegion state)
        {
        }

        public void StateReplaced()
        {
        }

        public bool IsReadOnly(ReadOnlySpan<byte> operation) => false;

        public int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result) => 0;

        void IService.Forget(in ExecutionContext context) => Forgotten = context.Client.Value;
    }
}

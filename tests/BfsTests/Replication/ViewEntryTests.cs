using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>A replica is in another view than the others for a while.</summary>
public sealed class ViewEntryTests
{
    [Theory]
    [InlineData(3)]
    [InlineData(40)]
    public void Batches_learned_from_a_view_are_not_undone_on_entering_it(int operations)
    {
        using var a = new AdministeredCluster();
        a.Work(2);
        a.Cluster.Filter = (to, _, m) => to != 3 || m.Tag() is not (MessageTag.ViewChange or MessageTag.NewView);
        a.Replicas[..3].ForEach(r => r.LeaveView());
        a.Work(operations);
        a.Pass(3_000_000);
        Assert.Equal((0, 2 + operations), (a.Replicas[3].View.Value, a.CounterAt(3)));

        bool diverged = false;
        a.Cluster.Filter = (_, _, _) =>
        {
            diverged |= a.Replicas[3].Diverged;
            return true;
        };
        a.Pass(3_000_000);
        Assert.Equal((1, true), (a.Replicas[3].View.Value, a.Replicas[3].ViewActive));
        Assert.Equal((false, 0), (diverged, a.Replicas[3].Counters.Rollbacks));
    }

    [Fact]
    public void A_replica_vouches_for_its_disk_only_in_a_view_that_it_has_entered()
    {
        using var a = new AdministeredCluster();
        var views = new HashSet<long>();
        a.Cluster.Filter = (_, from, m) =>
        {
            if (from == 3 && Reply.TryParse(m, a.Founding.Format, out Reply reply))
            {
                views.Add(reply.View.Value);
            }
            return m.Tag() is not (MessageTag.Reply or MessageTag.ViewChange);
        };
        long tag = a.Begin('a', kind: RequestKind.Durable);
        a.Pass(50_000);
        a.Replicas[3].LeaveView();
        a.Pass(3_000_000);
        Assert.Equal([0], views);

        a.Cluster.Filter = (_, _, _) => true;
        Assert.Equal(1, a.Await(tag));
    }
}

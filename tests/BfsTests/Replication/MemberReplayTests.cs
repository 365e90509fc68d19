using System.Security.Cryptography;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Model;
using static BfsTests.Replication.AdministeredCluster;

namespace BfsTests.Replication;

/// <summary>Member changes meet log replay, catch-up, state transfer and power failures.</summary>
public sealed class MemberReplayTests
{
    private static readonly int[] All = [0, 1, 2, 3];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Replay_refuses_what_was_refused(bool hasMemberFiles)
    {
        using var a = new AdministeredCluster(period: 8);
        a.Make(Revocation(1));
        a.PassCheckpoint();
        long? before = a.Read();
        Assert.Equal(-1, a.Add(client: 1));
        a.Pass(100_000);
        if (!hasMemberFiles)
        {
            Array.ForEach(a.MemberFiles, files => files.Clear());
        }
        a.RestartCleanly(All);
        Assert.Equal(before, a.Read());
    }

    [Fact]
    public void Replay_across_a_stable_checkpoint_reaches_its_digest()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Make(Revocation(1));
        a.Work(8);
        Array.ForEach(All, a.SaveImage);
        Assert.Equal(-1, a.Add(client: 1));
        a.Work(8);
        Array.ForEach(All, i => a.Restart(i));
        Assert.DoesNotContain(a.Replicas, r => r.Diverged);
        Assert.Equal(17, a.Add());
    }

    [Fact]
    public void Replay_revokes_a_client_that_the_image_has_added()
    {
        using var a = new AdministeredCluster();
        a.Make(a.Addition());
        a.PassCheckpoint();
        a.Make(Revocation(Spare));
        a.RestartCleanly(All);
        Assert.Equal(-1, a.Add(client: Spare));
    }

    [Fact]
    public void Replay_checks_a_version_switch_with_the_successor_s_key()
    {
        using var a = new AdministeredCluster(speaks: 0);
        Array.Fill(a.Cluster.Speaks, ProtocolVersion.Latest);
        a.RestartCleanly(0, 1, 2);
        a.Replace(3);
        a.Pass(12_000_000);
        a.SwitchVersion();
        a.Pass(100_000);
        a.RestartCleanly(2);
        Assert.Equal(a.Replicas[0].LastCommitted, a.Replicas[2].LastCommitted);
        Assert.Equal(ProtocolVersion.Latest, a.Replicas[2].VersionInForce);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Catch_up_waits_for_the_change_that_a_fetched_state_names(bool anotherChangeFollows)
    {
        using var a = new AdministeredCluster(period: 8);
        a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        a.Make(Revocation(1));
        a.Work(30);
        a.PassCheckpoint();
        if (anotherChangeFollows)
        {
            a.Make(a.Addition());
        }
        Assert.Equal(-1, a.Add(client: 1));
        a.Cluster.Filter = (to, _, m) => to != 3 || !m.Is(MessageTag.Member);
        a.Pass(3_000_000);
        a.Cluster.Filter = (_, _, _) => true;
        a.Pass(3_000_000);
        Assert.Equal(a.Replicas[0].LastCommitted, a.Replicas[3].LastCommitted);
        Assert.Equal(a.CounterAt(0), a.CounterAt(3));
        Assert.Equal(a.Changes.Count, a.MemberFiles[3].Count);
    }

    [Fact]
    public void A_change_takes_effect_outside_the_state_only_when_it_is_durable()
    {
        using var a = new AdministeredCluster();
        var syncs = new List<Action>();
        a.Cluster.Logs.ForEach(log => log.SyncWanted = syncs.Add);
        a.Make(Revocation(1));
        Assert.All(a.Replicas, r => Assert.Single(r.MembersInForce.Changes));
        Assert.All(a.MemberFiles, Assert.Empty);
        Assert.Equal(0, ConfirmedBy(a, 0));

        a.Cluster.Logs.ForEach(log => log.SyncWanted = null);
        syncs.ForEach(sync => sync());
        a.Pass(100_000);
        Assert.All(a.MemberFiles, files => Assert.Single(files));
        Assert.Equal(1, ConfirmedBy(a, 0));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_confirmed_change_survives_a_power_failure_and_the_next_one_works(bool oneIsDown)
    {
        using var a = new AdministeredCluster();
        if (oneIsDown)
        {
            a.Cluster.Ended.Add(3);
        }
        a.Make(Revocation(1));
        Assert.Equal(1, ConfirmedBy(a, 0));
        a.FailPower(All);
        // The state alone must have it.
        Array.ForEach(a.MemberFiles, files => files.Clear());
        a.Boot(0, 1, 2);
        Assert.Equal(-1, a.Add(client: 1));
        a.Make(a.Addition());
        Assert.Equal(1, a.Add(client: Spare));
    }

    /// <summary>As earlier builds may have left it.</summary>
    [Fact]
    public void A_change_that_is_in_the_files_and_not_in_the_state_is_ordered_again()
    {
        using var a = new AdministeredCluster();
        MemberChange lost = MakeAndLose(a, Revocation(1));
        a.MemberFiles[2][1] = lost;
        a.Boot(All);
        a.Pass(5_000_000);
        Assert.Equal(-1, a.Add(client: 1));
    }

    [Fact]
    public void Another_change_with_the_number_of_a_lost_one_displaces_it()
    {
        using var a = new AdministeredCluster();
        MemberChange lost = MakeAndLose(a, Revocation(1));
        a.MemberFiles[3][1] = lost;
        a.Boot(0, 1, 2);
        a.Work(1);
        a.Changes.Clear();
        MemberChange other = a.Make(a.Addition());
        a.Boot(3);
        a.Pass(30_000_000);
        a.Work(3, Spare);
        Assert.Equal(other.Digest, a.MemberFiles[3][1].Digest);
        Assert.True(a.Replicas[3].Keys.KnowsClient(Spare));
    }

    [Fact]
    public void A_gap_in_the_member_files_is_filled()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Cluster.Ended.Add(2);
        a.Make(a.Addition());
        a.Replace(3);
        a.MemberFiles[2][2] = a.Changes[1];
        a.Cluster.KeysOf(2).Replace(3, a.Changes[1].PublicKey);
        a.Restart(2);
        a.Pass(30_000_000);
        a.Work(10, Spare);
        Assert.Equal(2, a.MemberFiles[2].Count);
        Assert.True(a.Replicas[2].Keys.KnowsClient(Spare), a.ToString());
    }

    /// <param name="session">As the founder that it is, or in its successor's name.</param>
    [Theory]
    [InlineData(0UL)]
    [InlineData(1UL)]
    public void A_replaced_machine_cannot_use_up_its_successor_s_counters(ulong session)
    {
        using var a = new AdministeredCluster(period: 4);
        byte[] operation = new byte[RecoveryRequest.SizeBytes];
        RecoveryRequest.Write(operation, default);
        MessageFormat format = a.Founding.Format;
        byte[] request = new byte[Request.SizeFor(operation.Length, format) + Request.SignatureBytes];
        Request.MarkSigned(request, Request.Write(request, format, new ClientId(3), 0, readOnly: false, session,
            ulong.MaxValue, Request.AllReplicas, RequestFlags.None, operation));
        a.Replicas[3].Keys.SignRequest(request);
        bool sent = false;
        a.Cluster.Filter = (to, _, m) =>
        {
            if (!sent && to == 3 && m.Is(MessageTag.PrePrepare))
            {
                sent = true;
                Array.ForEach([0, 1, 2], i => a.Cluster.Inject(i, 3, request));
            }
            return true;
        };
        a.Replace(3);
        a.Pass(12_000_000);
        a.SaveImage(3);
        a.Restart(3, recover: true);
        a.Pass(5_000_000);
        Assert.Equal(RecoveryPhase.Recovered, a.Replicas[3].Recovery.Phase);
    }

    [Fact]
    public void A_request_for_a_change_that_a_fetched_state_contains_ends_no_view()
    {
        using var a = new AdministeredCluster(period: 4);
        a.Cluster.Filter = (to, from, m) =>
            (to != 3 && from != 3) || m.Tag() is MessageTag.Member or MessageTag.Request;
        a.Make(Revocation(1));
        a.Cluster.Filter = (to, from, _) => to != 3 && from != 3;
        a.Work(20);
        a.Cluster.Filter = (_, _, _) => true;
        for (int second = 0; second < 100; second++)
        {
            a.Work(1);
            a.Pass(1_000_000, 50_000);
        }
        Assert.True(a.Replicas.TrueForAll(r => r.View.Value <= 1), a.ToString());
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public void A_power_failure_at_any_moment_of_a_successor_s_start_loses_nothing_durable(int replaced)
    {
        foreach (long micros in (long[])[0, 30_000, 110_000, 500_000, 3_000_000])
        {
            using var a = new AdministeredCluster(period: 4);
            a.Work(9);
            ECParameters key = InMemoryCluster.NewKeyPair();
            a.Make(Replacement(replaced, key));
            a.Cluster.Ended.Add(replaced);
            Assert.Equal(10, a.Add(kind: RequestKind.Durable));
            a.StartSuccessor(replaced, key);
            a.Pass(micros);
            a.FailPower(All);
            a.Boot(All);
            Assert.True(a.Add() == 11, $"after {micros} µs: {a}");
        }
    }

    /// <summary>The change is executed, and the power fails before it is on any disk.</summary>
    private static MemberChange MakeAndLose(AdministeredCluster a, MemberChange change)
    {
        a.Add(kind: RequestKind.Durable);
        a.Cluster.Logs.ForEach(log => log.SyncWanted = _ => { });
        change = a.Make(change);
        a.FailPower(All);
        return change;
    }

    /// <summary>The number of the last change that a replica confirms to an administrator.</summary>
    private static long ConfirmedBy(AdministeredCluster a, int replica)
    {
        const int Asker = Limits.FirstClientId + Spare;
        long number = -1;
        a.Cluster.Filter = (to, _, m) =>
        {
            if (to == Asker && MemberMessage.TryParse(m, out MemberMessage answer))
            {
                number = answer.LastNumber;
            }
            return true;
        };
        byte[] query = new byte[MemberQuery.SizeBytes];
        MemberQuery.Write(query, default);
        a.Cluster.Inject(replica, Asker, query);
        a.Cluster.Run();
        return number;
    }
}

using BfsCore;
using BfsCore.Crypto;
using BfsCore.Engine.Administration;
using BfsCore.Messages;
using BfsCore.Model.Configuration;

namespace BfsTests.Replication;

/// <summary>Rules that rest on one replica's word, or on a signature alone. Each first case is the control.</summary>
public sealed class SingleWitnessTests
{
    private const int Survivor = 3;
    private const long Second = 1_000_000;

    private static readonly byte[] s_add = [(byte)'a', 0, 0];

    /// <summary>The primary restarts to forget its own bound, and then proposes a clock that is 4 s ahead.</summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public void One_lenient_backup_does_not_let_agreed_time_jump(bool isLeftOut, bool restarts)
    {
        using var a = new AdministeredCluster(adjust: c => c with { KeyRefreshMillis = 0 });
        a.Work(2);
        a.Cluster.Filter = (to, _, message) =>
            !(isLeftOut && to == 3 && message.Tag() == MessageTag.PrePrepare);
        for (int i = 0; i < 100; i++)
        {
            a.Pass(400_000, 20_000);
            a.Work(1);
        }
        long before = AgreedNanos(a), start = a.Cluster.NowMicros;
        a.Pass(50_000);
        Assert.Equal(0, a.Replicas[1].View.Value);
        a.Cluster.Filter = (_, _, _) => true;
        a.Cluster.AheadNanos[0] = 4 * Second * 1000;
        a.Restart(0);
        if (restarts)
        {
            a.Restart(3);
        }
        a.Pass(50_000);
        double agreed = (AgreedNanos(a) - before) / 1e9, real = (a.Cluster.NowMicros - start) / 1e6;
        Assert.True(agreed <= (real * 1.25) + 1.5, $"{agreed:F2} s of agreed time in {real:F2} s; {a}");
    }

    /// <summary>Every machine has all of members/. The acceptance comes in a message without a valid MAC.</summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void An_expired_invitation_does_not_replace_the_survivor(bool accepts, bool isOneDown)
    {
        using var a = new AdministeredCluster(period: 4);
        using var invited = new KeySigner(InMemoryCluster.NewKeyPair(), () => 1);
        using var stranger = new KeySigner(InMemoryCluster.NewKeyPair(), () => 1);
        a.Changes.Add(a.SignNext(ChangeOf.Invitation(
            AdministeredCluster.Replacement(Survivor, InMemoryCluster.NewKeyPair()), invited.PublicKey,
            a.Cluster.Now.WallNanos + (2 * Second * 1000))));
        a.Send(a.Changes[0]);
        a.Pass(30 * Second, Second / 10);
        a.Work(20);
        Assert.Equal(21, a.Add(kind: RequestKind.Durable));
        a.Pass(Second);
        Assert.All(a.MemberFiles, files => Assert.Single(files));
        ClusterConfig members = a.Founding.After(a.Changes);
        MemberChange late = ChangeOf.Acceptance(a.Changes[0], stranger.PublicKey).ProposedTo(members)
            .SignedBy(members, invited).SignedBy(members, stranger);
        LoseDisksAndVote(a, accepts ? late : null);
        if (isOneDown)
        {
            a.Cluster.Ended.Add(2);
        }
        AssertCounter(a, 22);
    }

    /// <summary>The administrator has signed a replacement that was never executed, and somebody repeats it.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_change_that_was_never_executed_does_not_displace_the_survivors_longer_chain(bool repeats)
    {
        using var a = new AdministeredCluster(period: 4);
        MemberChange failed = a.SignBasic(AdministeredCluster.Replacement(Survivor, InMemoryCluster.NewKeyPair()));
        a.Make(a.Addition());
        a.Make(AdministeredCluster.Revocation(1));
        a.Make(AdministeredCluster.Revocation(AdministeredCluster.Spare));
        a.Work(20);
        Assert.Equal(21, a.Add(kind: RequestKind.Durable));
        a.Pass(Second);
        Array.ForEach(a.MemberFiles[..Survivor], files => files.Clear());
        LoseDisksAndVote(a, repeats ? failed : null);
        AssertCounter(a, 22);
    }

    /// <summary>A replica that begins with a recovery does not start the roll call.</summary>
    [Fact]
    public void A_roll_call_that_was_not_started_waits_for_silent_replicas_too()
    {
        var rollCall = new RollCall(new ReplicaId(0), n: 4);
        MemberChange[] changes = [AdministeredCluster.Replacement(Survivor, InMemoryCluster.NewKeyPair())];
        Assert.False(rollCall.MayExplainSilence(changes, 100 * Second));
        Assert.True(rollCall.MayExplainSilence(changes, 110 * Second));
    }

    /// <summary>A replica that loses its log twice stays non-voting while the cluster is idle.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_client_with_wrong_macs_ends_no_view_while_an_idle_backup_is_non_voting(bool isDown)
    {
        using InMemoryCluster cluster =
            new InMemoryCluster(c => c with { FirstVersion = 9, KeyRefreshMillis = 0 }, speaks: 9).Start();
        Assert.NotNull(cluster.Invoke(s_add));
        cluster.LoseLogAndRecover(3);
        Assert.NotNull(cluster.Invoke(s_add));
        cluster.LoseLog(3);
        if (isDown)
        {
            cluster.Ended.Add(3);
        }
        cluster.Pass(4 * Second);
        Assert.True(cluster.Replicas[3].IsSilent);
        RawClient faulty = new RawClient(cluster, 1).Start();
        faulty.Send(faulty.Request(0, 1, s_add, wrong: 0b0110), 0b0001);
        cluster.Invoke(s_add);
        cluster.Pass(3 * Second);
        Assert.Equal(0, cluster.Replicas[1].View.Value);
    }

    private static long AgreedNanos(AdministeredCluster a)
    {
        long tag = a.Begin('a');
        Assert.NotNull(a.Await(tag));
        return BitConverter.ToInt64(a.Cluster.Results[0].Completed[tag], 8);
    }

    private static void LoseDisksAndVote(AdministeredCluster a, MemberChange? answer = null)
    {
        a.Cluster.Observer.Forget();
        a.Cluster.Observer.ComparesCheckpoints = false;
        for (int i = 0; i < Survivor; i++)
        {
            a.LoseDisk(i);
            a.Boot(i);
        }
        if (answer is not null)
        {
            Answer(a, answer);
        }
        foreach (int i in (int[])[Survivor, 0, 1, 2])
        {
            a.Restart(i, vote: true);
        }
    }

    private static void Answer(AdministeredCluster a, MemberChange change)
    {
        byte[] message = new byte[MemberMessage.MaxExtendedBytes];
        int size = MemberMessage.Write(message, new ReplicaId(Survivor), 0, default, change.Bytes.Span);
        for (int i = 0; i < Survivor; i++)
        {
            a.Cluster.Inject(i, Limits.FirstClientId + 1, message[..size]);
        }
    }

    private static void AssertCounter(AdministeredCluster a, long expected)
    {
        a.Pass(70 * Second, Second / 10);
        long? counter = a.Add();
        Assert.True(counter == expected, $"counter {counter}; files {a.MemberFiles[0].Count}; {a}");
    }
}

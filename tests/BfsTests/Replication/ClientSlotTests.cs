using System.Text;
using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsTests.Replication;

/// <summary>Which replies make a certificate (§2.3.2, §5.1.2).</summary>
public sealed class ClientSlotTests
{
    private const int N = 4;
    private const int Quorum = 3;
    private const int WeakQuorum = 2;

    private readonly ClientSlot _slot = new(N);

    private void Add(int replica, int view, bool tentative, string result = "result", long state = 0) =>
        Add(replica, view, tentative ? ReplyFlags.Tentative : ReplyFlags.None, result, state);

    private void Add(int replica, int view, ReplyFlags flags, string result = "result", long state = 0)
    {
        byte[] buffer = new byte[200], bytes = [.. Encoding.ASCII.GetBytes(result)];
        int size = Reply.Write(buffer, MessageFormat.Macs(N), flags, new View(view), 1, 1,
            new ClientId(Limits.FirstClientId), 0, new ReplicaId(replica), ContentDigest.Of(bytes), new SeqNum(state),
                bytes);
        Assert.True(Reply.TryParse(buffer.AsSpan(0, size), MessageFormat.Macs(N), out Reply reply));
        _slot.Add(reply, withResult: _slot.Prefers(reply, WeakQuorum));
    }

    private bool IsOnDisks => _slot.WhoProvesDurable(ContentDigest.Of("result"u8), Quorums.Byzantine(1)) != 0;

    private int Agreeing => _slot.CountAgreeing(ContentDigest.Of("result"u8));

    /// <summary>
    /// A request may be in one batch in one view and in another in the next, and neither may have prepared at a quorum.
    /// </summary>
    [Fact]
    public void Tentative_replies_of_different_views_do_not_count_together()
    {
        Add(0, view: 26, tentative: true);
        Add(1, view: 26, tentative: true);
        Add(2, view: 27, tentative: true);
        Assert.Equal(2, Agreeing);
        Add(2, view: 26, tentative: true);
        Assert.Equal(Quorum, Agreeing);
    }

    /// <summary>Its state may be rolled back, and with it the lease promises for what was read.</summary>
    [Fact]
    public void An_equal_reply_of_another_tentative_state_does_not_agree()
    {
        Add(0, view: 5, tentative: true, state: 7);
        Add(1, view: 5, tentative: true, state: 7);
        Add(2, view: 5, tentative: true, state: 8);
        Add(3, view: 5, tentative: true, state: 7);
        Assert.Equal(0b1011ul, _slot.WhoAgrees(ContentDigest.Of("result"u8)));
    }

    [Fact]
    public void Committed_replies_count_whatever_the_view()
    {
        Add(0, view: 1, tentative: false);
        Add(1, view: 2, tentative: false);
        Add(2, view: 3, tentative: false);
        Assert.Equal(Quorum, Agreeing);
    }

    [Fact]
    public void Committed_replies_count_with_tentative_ones_of_their_view()
    {
        Add(0, view: 5, tentative: true);
        Add(1, view: 5, tentative: false);
        Add(2, view: 6, tentative: false);
        Assert.Equal(2, Agreeing);
        Add(3, view: 5, tentative: true);
        Assert.Equal(Quorum, Agreeing);
    }

    [Fact]
    public void A_durable_result_is_on_each_disk_in_one_view_or_known_to_be_safe_by_a_quorum()
    {
        Add(0, view: 1, ReplyFlags.OwnDisk);
        Add(1, view: 1, ReplyFlags.OwnDisk);
        Add(2, view: 1, ReplyFlags.OwnDisk);
        Add(3, view: 2, ReplyFlags.OwnDisk);
        Assert.False(IsOnDisks);
        Add(3, view: 1, ReplyFlags.OwnDisk, "something else");
        Assert.False(IsOnDisks);
        Add(3, view: 1, ReplyFlags.OwnDisk);
        Assert.True(IsOnDisks);

        _slot.ResetReplies();
        Add(0, view: 1, ReplyFlags.OwnDisk);
        Add(1, view: 1, ReplyFlags.None);
        Add(2, view: 2, ReplyFlags.None);
        Assert.False(IsOnDisks);
        Add(0, view: 2, ReplyFlags.None);
        // A power failure between two views may destroy what was safe in the first.
        Assert.False(IsOnDisks);
        Add(1, view: 2, ReplyFlags.None);
        Assert.True(IsOnDisks);
    }

    [Fact]
    public void A_durable_result_of_a_crash_only_cluster_is_on_the_disks_of_a_majority()
    {
        var quorums = new Quorums(1, 0);
        Add(0, view: 1, ReplyFlags.OwnDisk);
        Assert.Equal(0ul, _slot.WhoProvesDurable(ContentDigest.Of("result"u8), quorums));
        Add(2, view: 1, ReplyFlags.OwnDisk);
        Assert.Equal(0b101ul, _slot.WhoProvesDurable(ContentDigest.Of("result"u8), quorums));
    }

    /// <summary>
    /// Batch 8 restores the value that batch 7 changed. Replies from before 7 match replies from a tentative 8; but if
    /// 8 is rolled back, another client's read after 7 was newer.
    /// </summary>
    [Fact]
    public void Tentative_reads_of_different_states_do_not_count_together()
    {
        _slot.Ask(0b1111);
        Add(0, view: 5, tentative: false, state: 6);
        Add(1, view: 5, tentative: true, state: 8);
        Add(2, view: 5, tentative: true, state: 8);
        Assert.Equal(2, Agreeing);
        Assert.False(_slot.CannotReach(Quorum));
        Add(3, view: 5, tentative: true, state: 7);
        Assert.Equal(2, Agreeing);
        Add(0, view: 5, tentative: false, state: 8);
        Assert.Equal(Quorum, Agreeing);
    }

    [Fact]
    public void Committed_reads_count_whatever_the_state()
    {
        _slot.Begin(tag: 1, RequestKind.ReadOnly);
        Add(0, view: 5, tentative: false, state: 6);
        Add(1, view: 5, tentative: false, state: 7);
        Assert.False(_slot.AnyTentative);
        Add(2, view: 5, tentative: true, state: 7);
        Assert.Equal((2, true), (Agreeing, _slot.AnyTentative));
        Add(3, view: 6, tentative: false, state: 8);
        Assert.Equal(Quorum, Agreeing);
    }

    [Fact]
    public void Outstanding_replies_may_be_of_any_state()
    {
        _slot.Ask(0b0111);
        Add(0, view: 5, tentative: true, state: 7);
        Add(1, view: 5, tentative: true, state: 7);
        Assert.False(_slot.CannotReach(Quorum));
        Add(2, view: 5, tentative: true, state: 8);
        Assert.True(_slot.CannotReach(Quorum));
        _slot.Ask(0b1111);
        Assert.False(_slot.CannotReach(Quorum));
        Add(1, view: 5, tentative: true, state: 8);
        Assert.False(_slot.CannotReach(Quorum));
        Add(1, view: 5, tentative: false, state: 6);
        Assert.True(_slot.CannotReach(Quorum));
    }

    [Fact]
    public void Other_results_do_not_count()
    {
        Add(0, view: 5, tentative: true);
        Add(1, view: 5, tentative: true, "another");
        Add(2, view: 5, tentative: true);
        Assert.Equal(2, Agreeing);
        Add(1, view: 5, tentative: true);
        Assert.Equal(Quorum, Agreeing);
    }

    /// <summary>Replica 1 was to send the result, and only one replica lies.</summary>
    [Theory]
    [InlineData("0 wrong, 1 right, 0 wrong")]
    [InlineData("1 right, 0 wrong, 0 false")]
    [InlineData("0 wrong, 2 right, 3 right")]
    [InlineData("1 wrong, 2 right, 3 right, 1 false, 2 right")]
    public void The_result_of_a_liar_does_not_stay_in_the_place_of_the_right_one(string replies)
    {
        _slot.Issue(serial: 1, asked: 0b1111, replier: 1);
        foreach (string reply in replies.Split(", "))
        {
            Add(reply[0] - '0', view: 1, tentative: false, reply[2..]);
        }
        Assert.Equal("right", Encoding.ASCII.GetString(_slot.Result));
    }
}

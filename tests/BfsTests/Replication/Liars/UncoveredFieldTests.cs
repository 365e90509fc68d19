using BfsCore;
using BfsCore.Messages;
using BfsSim;
using BfsSim.Fuzz;

namespace BfsTests.Replication.Liars;

/// <summary>A batch's digest covers its time and its requests' digests. A liar may make up everything else.</summary>
public sealed class UncoveredFieldTests
{
    private const int Backup = 1;
    private const int Forwarder = Limits.FirstClientId + 1;
    private const int ViewAt = 8;
    private static readonly ClientId s_unknown = new(999_999);
    private static readonly MessageFormat s_format = MessageFormat.Macs(FuzzCluster.N);

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_primary_and_a_client_get_votes_only_for_requests_in_that_client_s_name(bool inOwnName)
    {
        using FuzzCluster cluster = WithFaultyPrimary();
        ClientId named = cluster.Config.Clients.First(c => (c.Id == cluster.Attacker.Client) == inOwnName).Id;
        byte[] request = NewRequest(cluster, named);
        cluster.Attacker.AuthenticateAsClient(request);

        Propose(cluster, request, inline: false);
        Propose(cluster, request, inline: true);
        cluster.Deliver(Backup, 0, request);

        Assert.Equal(inOwnName, cluster.Sent(MessageTag.Prepare) > 0);
    }

    [Fact]
    public void A_repeated_proposal_that_inlines_an_unknown_client_s_request_gets_no_vote()
    {
        using FuzzCluster cluster = WithFaultyPrimary();
        byte[] request = NewRequest(cluster, s_unknown);

        Propose(cluster, request, inline: false);
        Propose(cluster, request, inline: true);

        Assert.Equal(0, cluster.Sent(MessageTag.Prepare));
    }

    [Fact]
    public void A_repeated_proposal_that_changes_the_client_under_the_same_digest_gets_no_vote()
    {
        using FuzzCluster cluster = WithFaultyPrimary();
        byte[] request = NewRequest(cluster, cluster.Attacker.Client), changed = NewRequest(cluster, s_unknown);
        Request.Parse(request, s_format).Digest.Write(changed.AsSpan(16));

        Propose(cluster, request, inline: true);
        Propose(cluster, changed, inline: true);
        Assert.Equal(0, cluster.Sent(MessageTag.Prepare));

        cluster.Attacker.AuthenticateAsClient(request);
        Propose(cluster, request, inline: true);
        Assert.NotEqual(0, cluster.Sent(MessageTag.Prepare));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(9)]
    public void A_new_primary_does_not_authenticate_the_header_of_a_batch_that_it_fetched(long namedSeq)
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        List<byte[]> proposals = cluster.Record((_, _, m) => m.Is(MessageTag.PrePrepare),
            passes: (to, _, m) => to != 1 && !m.Is(MessageTag.Commit));
        Assert.True(cluster.Clients[0].TryInvoke([(byte)'a', 0, 0], false, 100));
        cluster.Run();
        Assert.True(PrePrepare.TryParse(proposals[0], s_format, out PrePrepare first));
        byte[] madeUp = new byte[PrePrepare.HeaderBytes];
        PrePrepare.WriteHeader(madeUp, s_format, new View(1), new SeqNum(namedSeq), first.TimeNanos, first.Digest,
            first.RequestCount, new ReplicaId(1), first.PayloadBytes);

        int fetched = 0;
        List<byte[]> resent = cluster.Record((_, _, m) => m.AsSpan().StartsWith(madeUp), passes: (to, from, m) =>
        {
            if (to == 1 && m.Is(MessageTag.Batch))
            {
                madeUp.CopyTo(m, BatchMessage.HeaderBytes + sizeof(uint));
                fetched++;
            }
            // Without PREPAREs, the backups' status asks for the proposal.
            return to != 0 && from != 0 && !m.Is(MessageTag.Prepare);
        });
        Assert.True(cluster.Clients[1].TryInvoke([(byte)'a', 0, 0], false, 100));
        cluster.Pass(10_000_000);

        Assert.NotEqual(0, fetched);
        Assert.Empty(resent);
    }

    /// <summary>The MACs of a proposal cover only its header, so any replica can forward a changed copy.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_proposal_supplies_the_request_that_a_changed_copy_of_it_has_hidden(bool inline)
    {
        using FuzzCluster cluster = WithFaultyPrimary();
        byte[] request = NewRequest(cluster, cluster.Attacker.Client);
        cluster.Attacker.AuthenticateAsClient(request);
        if (!inline)
        {
            cluster.Deliver(Backup, cluster.Attacker.Client.Value, request);
        }

        Propose(cluster, request, inline: false, slot: 1);
        Assert.Equal(0, cluster.Sent(MessageTag.Prepare));
        Propose(cluster, request, inline);

        Assert.NotEqual(0, cluster.Sent(MessageTag.Prepare));
    }

    /// <summary>In BFT-PK the header becomes part of the prepared certificate.</summary>
    [Fact]
    public void A_restarted_backup_has_the_proposal_that_it_voted_for_and_not_a_fetched_copy()
    {
        using InMemoryCluster cluster = new InMemoryCluster(
            c => c with { Mode = ClusterMode.BftPk, KeyRefreshMillis = 0, WatchdogSeconds = 0 }).Start();
        List<byte[]> withheld = cluster.Record((to, _, _) => to == Backup, passes: (to, _, _) => to != Backup);
        Assert.Equal([1, 2], new[] { cluster.Add(), cluster.Add() });
        cluster.Pass(3_000_000);
        List<byte[]> votes = cluster.Record((_, from, m) => from == Backup && m.Is(MessageTag.Commit),
            passes: (to, from, _) => to == Backup && from == Forwarder);
        foreach (byte[] batch in withheld.Where(m => m.Is(MessageTag.Batch)))
        {
            batch[BatchMessage.HeaderBytes + sizeof(uint) + ViewAt] = 7;
        }

        Deliver(seq: 2, MessageTag.Committed, MessageTag.Batch, MessageTag.PrePrepare);
        Deliver(seq: 1, MessageTag.Committed, MessageTag.Batch);
        Assert.Equal(2, cluster.Replicas[Backup].Counters.Learned);
        cluster.Restart(Backup);
        Deliver(seq: 2, MessageTag.Prepare);
        cluster.Pass(100_000);

        Assert.NotEmpty(votes);

        void Deliver(long seq, params MessageTag[] tags)
        {
            foreach (byte[] message in tags.SelectMany(tag => withheld.Where(m => m.Is(tag) && SeqOf(m) == seq)))
            {
                cluster.Inject(Backup, Forwarder, message);
            }
            cluster.Run();
        }
    }

    /// <summary>A client signs two headers for one digest if it retransmits a signed request.</summary>
    [Fact]
    public void A_signature_under_the_request_s_other_header_does_not_stop_its_timer()
    {
        using InMemoryCluster cluster = new InMemoryCluster().Start();
        RawClient client = new RawClient(cluster, 1).Start();
        byte[] first = client.Request(slot: 0, timestamp: 1, [(byte)'a', 0, 0], signature: true);
        byte[] again = client.Request(slot: 0, timestamp: 1, [(byte)'a', 0, 0], signature: true, again: true);
        cluster.Filter = (to, _, m) => to != 0 || m.Tag() is not (MessageTag.Request or MessageTag.Relay);

        client.Send(again);
        client.Send([.. first[..^Request.SignatureBytes], .. again[^Request.SignatureBytes..]]);
        cluster.Pass(10_000_000);

        Assert.All(cluster.Replicas, r => Assert.Equal((1, 0), (r.View.Value, r.Counters.ClientsSuspected)));
    }

    private static long SeqOf(byte[] message) => BitConverter.ToInt64(message, message.Is(MessageTag.Batch) ? 8 : 16);

    private static FuzzCluster WithFaultyPrimary()
    {
        var cluster = new FuzzCluster(new SimRandom(1), new Corpus(), faulty: 0);
        cluster.Calm(1_000_000);
        return cluster;
    }

    /// <summary>Its digest is right, and its MACs and signature are wrong.</summary>
    private static byte[] NewRequest(FuzzCluster cluster, ClientId client)
    {
        byte[] request = new byte[Request.SizeFor(3, s_format) + Request.SignatureBytes];
        int size = Request.Write(request, s_format, client, slot: 0, readOnly: false, cluster.Attacker.Session,
            timestamp: 1, replier: 0, RequestFlags.None, "pXX"u8);
        Request.MarkSigned(request, size);
        return request;
    }

    /// <summary>A separate entry names the attacker's client, whatever the request says.</summary>
    private static void Propose(FuzzCluster cluster, byte[] request, bool inline, int slot = 0)
    {
        byte[] message = new byte[1024];
        Span<byte> payload = message.AsSpan(PrePrepare.HeaderBytes);
        int payloadBytes = inline ? PrePrepare.AppendInline(payload, 0, request)
            : PrePrepare.AppendSeparate(payload, 0, cluster.Attacker.Client, slot,
                Request.Parse(request, s_format).Digest);
        int size = PrePrepare.WriteHeader(message, s_format, new View(0), new SeqNum(1), cluster.Now.WallNanos,
            default, 1, new ReplicaId(0), payloadBytes);
        var mutator = new Mutator(new SimRandom(2));
        mutator.Take(message.AsSpan(0, size));
        cluster.Attacker.Seal(mutator, MessageShape.Of(MessageTag.PrePrepare), MessageTag.PrePrepare, Backup);
        cluster.Deliver(Backup, 0, mutator.Message);
    }
}

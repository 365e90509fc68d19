using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;
using static BfsTests.Replication.AdministeredCluster;

namespace BfsTests.Replication;

/// <summary>Clients and replicas that missed member changes discover the current members.</summary>
public sealed class AbsentMemberTests : IDisposable
{
    private const int Absent = 1;
    private const int AbsentId = Limits.FirstClientId + Absent;

    private readonly AdministeredCluster _cluster = new(period: 4);
    private readonly List<MemberChange> _learned = [];

    public AbsentMemberTests() => Wire.Clients[Absent].MembersChanged = _learned.Add;

    private InMemoryCluster Wire => _cluster.Cluster;

    public void Dispose() => _cluster.Dispose();

    /// <summary>Replaces replicas from the last one down, unseen by the absent client.</summary>
    private void Replace(int count)
    {
        Wire.Filter = (to, from, _) => to != AbsentId && from != AbsentId;
        for (int replica = 3; replica > 3 - count; replica--)
        {
            _cluster.Replace(replica);
            _cluster.Pass(12_000_000, 50_000);
            _cluster.Work(3);
            Assert.False(_cluster.Replicas[replica].IsSilent, _cluster.ToString());
        }
        Wire.Filter = (_, _, _) => true;
    }

    /// <summary>A replica's answer to the absent client, with its MAC.</summary>
    private byte[] Answer(int replica, MemberChange change)
    {
        byte[] message = new byte[MemberMessage.MaxBytes];
        message = message[..MemberMessage.Write(message, new ReplicaId(replica), change.Number, change.Digest,
            change.Bytes.Span)];
        Assert.True(_cluster.Replicas[replica].Keys.SealToClient(Absent, message.AsSpan(0, MemberMessage.HeaderBytes),
            message.AsSpan(message.Length - MessageHeader.TagBytes)));
        return message;
    }

    [Theory]
    [InlineData(1, true)]
    [InlineData(2, true)]
    [InlineData(3, false)]
    public void A_client_that_was_away_learns_of_the_successors(int replaced, bool oneIsDown)
    {
        _cluster.Make(_cluster.Addition());
        Replace(replaced);
        if (oneIsDown)
        {
            Wire.Ended.Add(1);
        }
        Assert.NotNull(_cluster.Add(Absent));
        // The whole chain, so that the files of its machine have no gap.
        Assert.Equal(_cluster.Changes.Select(c => c.Digest), _learned.Select(c => c.Digest));
    }

    /// <summary>Three retired machines answer at once; the one correct original replica answers late.</summary>
    [Fact]
    public void Retired_keys_are_no_quorum_for_a_client_that_was_away()
    {
        IKeyExchange[] retiredKeys = [.. Enumerable.Range(0, 4).Select(Wire.KeysOf)];
        Replace(3);
        _cluster.Pass(MemberCheck.ValidMicros, 1_000_000);
        long truth = _cluster.Read()!.Value;
        using var retired = new RetiredReplicas(_cluster.Founding, retiredKeys, [1, 2, 3]);
        long heardMicros = Wire.NowMicros + (MemberCheck.TimeoutMicros / 2);
        Wire.Filter = (to, from, message) =>
        {
            if (from == AbsentId && _learned.Count == 0)
            {
                retired.Answer(to, message, Wire.Now).ForEach(reply => Wire.Inject(AbsentId, AbsentId, reply));
                return to == AbsentId || (to == 0 && Wire.NowMicros >= heardMicros);
            }
            return true;
        };
        Assert.Equal(truth, _cluster.Read(Absent, RequestKind.ReadOnly));
        Assert.True(retired.Replies >= 3);
    }

    [Fact]
    public void A_replica_that_does_not_answer_delays_one_result_and_no_more()
    {
        Wire.Ended.Add(3);
        _cluster.Pass(MemberCheck.ValidMicros, 1_000_000);
        Assert.NotNull(_cluster.Add(timeoutMicros: 2 * MemberCheck.TimeoutMicros));
        for (int i = 0; i < 20; i++)
        {
            _cluster.Pass(5_000_000, 250_000);
            Assert.NotNull(_cluster.Add(timeoutMicros: MemberCheck.TimeoutMicros / 2));
        }
    }

    [Fact]
    public void One_liar_cannot_pass_off_a_change_that_was_signed_in_vain()
    {
        Wire.Filter = (_, _, message) => !message.Is(MessageTag.Member);
        MemberChange vain = _cluster.Make(Replacement(0, InMemoryCluster.NewKeyPair()));
        _cluster.Changes.Clear();
        Wire.Filter = (_, _, _) => true;
        Wire.Inject(AbsentId, 1, Answer(1, vain));
        Assert.NotNull(_cluster.Add(Absent));
        Assert.Empty(_learned);

        Replace(2);
        Wire.Filter = (to, from, message) => to != AbsentId || from != 1;
        Assert.NotNull(_cluster.Add(Absent));
        Assert.Equal(_cluster.Changes.Select(c => c.Digest), _learned.Select(c => c.Digest));
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(2, false)]
    [InlineData(3, false)]
    [InlineData(2, true)]
    public void A_replica_with_a_new_disk_rejoins_after_others_were_replaced(int replaced, bool recovers)
    {
        Replace(replaced);
        _cluster.LoseDisk(0);
        _cluster.MemberFiles[0].Clear();
        Wire.Stores[0] = new MemoryStore();
        Array.ForEach([1, 2, 3], i => Wire.KeysOf(0).Replace(i, _cluster.Founding.Replicas[i].PublicKey));
        _cluster.Restart(0, silently: true, recovers);
        for (int second = 0; second < 60 && (second < 2 || _cluster.Replicas[0].IsSilent); second++)
        {
            _cluster.Work(1);
            _cluster.Pass(1_000_000, 50_000);
        }
        Assert.False(_cluster.Replicas[0].IsSilent, _cluster.ToString());
        Assert.Equal(replaced, _cluster.MemberFiles[0].Count);
    }

    /// <summary>Mounts of earlier releases stored only the replica changes.</summary>
    [Fact]
    public void A_replica_fills_a_gap_in_its_member_files()
    {
        Wire.Ended.Add(2);
        _cluster.Make(_cluster.Addition());
        _cluster.Replace(3);
        MemberChange second = _cluster.MemberFiles[2][2] = _cluster.Changes[1];
        Wire.KeysOf(2).Replace(3, second.PublicKey);
        _cluster.Restart(2);
        _cluster.Pass(15_000_000, 50_000);
        _cluster.Work(10, Spare);
        Assert.Equal([1, 2], _cluster.MemberFiles[2].Keys);
        Assert.True(_cluster.Replicas[2].Keys.KnowsClient(Spare), _cluster.ToString());
    }

    /// <summary>Retired machines that still have their keys, and an empty state without member changes.</summary>
    private sealed class RetiredReplicas : INetwork, IDisposable
    {
        private readonly ClusterConfig _config;
        private readonly Dictionary<int, (Replica Replica, PagedState Pages)> _machines = [];
        private readonly List<byte[]> _toClient = [];
        private readonly Queue<(int To, byte[] Message)> _wire = new();

        public RetiredReplicas(ClusterConfig founding, IKeyExchange[] keys, int[] ids)
        {
            _config = founding;
            foreach (int id in ids)
            {
                Array.ForEach(ids, other => keys[id].Replace(other, founding.Replicas[other].PublicKey));
                var pages = new PagedState(Replica.StateBytes(founding));
                _machines[id] = (new Replica(new ReplicaId(id), founding, pages, new EchoService(), this,
                    new TestEntropy((ulong)id + 77), keys[id], new MemoryStore(), new MemoryVoteLog()),
                    pages);
                _machines[id].Replica.Start(default);
            }
        }

        public int Replies { get; private set; }

        /// <returns>What they send to the client.</returns>
        public List<byte[]> Answer(int to, byte[] message, Instant now)
        {
            _toClient.Clear();
            _wire.Enqueue((to, message));
            while (_wire.TryDequeue(out (int To, byte[] Message) next))
            {
                if (_machines.TryGetValue(next.To, out (Replica Replica, PagedState Pages) machine))
                {
                    machine.Replica.Step(next.Message, new SourceAddress(1));
                    machine.Replica.Tick(now);
                }
            }
            return [.. _toClient];
        }

        public void SendToReplica(ReplicaId to, ReadOnlySpan<byte> message) =>
            _wire.Enqueue((to.Value, message.ToArray()));

        public void MulticastToReplicas(ReadOnlySpan<byte> message)
        {
            foreach (ReplicaInfo replica in _config.Replicas)
            {
                SendToReplica(replica.Id, message);
            }
        }

        public void SendToClient(ClientId to, ReadOnlySpan<byte> message)
        {
            _toClient.Add(message.ToArray());
            Replies += _toClient[^1].Tag() == MessageTag.Reply ? 1 : 0;
        }

        void INetwork.Answer(SourceAddress to, ReadOnlySpan<byte> message) => _toClient.Add(message.ToArray());

        public void BindClient(ClientId client, SourceAddress address)
        {
            // There is one client.
        }

        public void Dispose()
        {
            foreach ((_, PagedState pages) in _machines.Values)
            {
                pages.Dispose();
            }
        }
    }
}

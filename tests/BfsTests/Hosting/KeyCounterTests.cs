using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Host;
using BfsCore.Membership;
using BfsCore.Net.Calls;
using BfsTests.Replication;

namespace BfsTests.Hosting;

/// <summary>A client learns from f+1 replicas, and from no fewer, that its key has signed a later counter.</summary>
public sealed class KeyCounterTests : IDisposable
{
    private const ulong Own = 100;

    private static readonly ClientId s_client = new(Limits.FirstClientId);

    private readonly ECParameters[] _keys = [.. Enumerable.Range(0, 4).Select(_ => InMemoryCluster.NewKeyPair())];
    private readonly UdpClient[] _sockets =
        [.. Enumerable.Range(0, 4).Select(_ => new UdpClient(new IPEndPoint(IPAddress.Loopback, 0)))];

    private ClusterConfig Config => new()
    {
        Replicas = [.. _sockets.Select((socket, i) => new ReplicaInfo(new ReplicaId(i), "127.0.0.1",
            ((IPEndPoint)socket.Client.LocalEndPoint!).Port, PublicKeys.ToPoint(_keys[i].Q)))],
        Clients = [new ClientInfo(s_client, "client", default, RootSquash: false, [])],
    };

    public void Dispose() => Array.ForEach(_sockets, socket => socket.Dispose());

    [Fact]
    public async Task A_liar_can_neither_raise_nor_lower_the_counter()
    {
        ulong[] counters = [Own + 1, 500, 500, 500];
        _ = counters.Select((counter, i) => AnswerAsync(i, counter, signer: i)).ToArray();
        Assert.Equal(500ul, await SignedCounter.FindLaterAsync(Config, s_client, Own, TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public async Task One_replica_is_not_believed_even_if_it_answers_for_all()
    {
        _ = Enumerable.Range(0, 4).Select(i => AnswerAsync(i, counter: 500, signer: 3)).ToArray();
        Assert.Equal(0ul, await SignedCounter.FindLaterAsync(Config, s_client, Own, TimeSpan.FromMinutes(1)));
    }

    [Fact]
    public void Sessions_from_copies_of_one_counter_differ_and_go_past_what_was_used_elsewhere()
    {
        using var temp = new TempDirectory();
        const ulong ahead = 1ul << 60;
        new FileCounter(temp.File("counter")).SkipPast(ahead);
        ulong[] sessions = [.. Enumerable.Range(0, 4).Select(i =>
        {
            File.Copy(temp.File("counter"), temp.File($"copy{i}"));
            var copy = new FileCounter(temp.File($"copy{i}"));
            copy.SkipToClock();
            return copy.Next();
        })];
        Assert.All(sessions, session => Assert.True(session > ahead));
        Assert.True(sessions.Distinct().Count() > 1);
    }

    /// <summary>Ends when the socket is closed.</summary>
    private async Task AnswerAsync(int replica, ulong counter, int signer)
    {
        var store = new MemoryStore();
        store.SaveCounter(s_client.Value, counter);
        using var key = new KeySigner(_keys[signer], () => 0);
        var calls = new CallServer(Config, new ReplicaId(replica));
        new KeyCounterAnswers(Config, new ReplicaId(replica), store, key).AddTo(calls);
        while (true)
        {
            UdpReceiveResult query = await _sockets[replica].ReceiveAsync().ConfigureAwait(false);
            if (calls.Answer(query.Buffer, default) is { } answer)
            {
                await _sockets[replica].SendAsync(answer, query.RemoteEndPoint).ConfigureAwait(false);
            }
        }
    }
}

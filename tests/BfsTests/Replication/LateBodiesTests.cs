using BfsCore;
using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>
/// Clients multicast large requests, which reach some replicas late: the primary would propose requests that backups
/// still lack, and then have to send them again.
/// </summary>
public sealed class LateBodiesTests : IDisposable
{
    private readonly InMemoryCluster _cluster = new InMemoryCluster { Settle = false }.Start();
    private readonly byte[] _operation = new byte[2_000];
    private SlowWire? _wire;

    // Requests that replicas have sent to each other.
    private int _passedOn;

    public LateBodiesTests() => _operation[0] = (byte)'a';

    public void Dispose() => _cluster.Dispose();

    private void DelayFor(long micros, params int[] replicas) => _wire = new(_cluster, micros, (to, from, message) =>
    {
        bool isRequest = MessageHeader.TryReadTag(message, out MessageTag tag) && tag == MessageTag.Request;
        _passedOn += isRequest && from < Limits.FirstClientId ? 1 : 0;
        return isRequest && from >= Limits.FirstClientId && replicas.Contains(to);
    });

    /// <summary>Has an operation executed by all replicas.</summary>
    private void Invoke()
    {
        long before = _cluster.Replicas.Min(r => r.LastExecuted.Value);
        _cluster.Invoke(_operation);
        _wire!.PassUntil(() => _cluster.Replicas.TrueForAll(r => r.LastExecuted.Value > before));
        Assert.All(_cluster.Replicas, r => Assert.Equal(before + 1, r.LastExecuted.Value));
    }

    [Fact]
    public void The_primary_learns_to_wait_until_others_have_a_request()
    {
        DelayFor(5_000, 1, 2, 3);
        for (int i = 0; i < 10; i++)
        {
            Invoke();
        }
        Assert.InRange(_passedOn, 1, 20);
        int before = _passedOn;
        for (int i = 0; i < 10; i++)
        {
            Invoke();
        }
        Assert.Equal(before, _passedOn);
    }

    [Fact]
    public void A_small_request_does_not_overtake_a_large_one_that_waits()
    {
        const long large = 100, small = 101;
        DelayFor(5_000, 1, 2, 3);
        for (int i = 0; i < 10; i++)
        {
            Invoke();
        }
        Assert.True(_cluster.Clients[0].TryInvoke(_operation, readOnly: false, large));
        Assert.True(_cluster.Clients[0].TryInvoke(_operation.AsSpan(0, 3), readOnly: false, small));
        Dictionary<long, byte[]> counts = _cluster.Results[0].Completed;
        _wire!.PassUntil(() => counts.ContainsKey(large) && counts.ContainsKey(small));
        Assert.Equal((11, 12), (BitConverter.ToInt64(counts[large]), BitConverter.ToInt64(counts[small])));
    }

    [Fact]
    public void A_backup_that_alone_gets_a_request_late_waits_for_it()
    {
        DelayFor(5_000, 3);
        for (int i = 0; i < 10; i++)
        {
            Invoke();
        }
        Assert.Equal(0, _passedOn);
    }
}

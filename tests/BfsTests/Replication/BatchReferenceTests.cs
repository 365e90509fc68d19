using BfsCore;
using BfsCore.Engine.Core;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>On a nearly full disk, a generation of the log holds each batch once.</summary>
public sealed class BatchReferenceTests : IDisposable
{
    private const int Batches = 4, OperationBytes = 20_000;

    private readonly InMemoryCluster _cluster = new InMemoryCluster().Start();

    public BatchReferenceTests()
    {
        _cluster.Logs.ForEach(log => log.IsShortOfSpace = true);
        for (int i = 0; i < Batches; i++)
        {
            Add();
        }
    }

    public void Dispose() => _cluster.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void View_changes_and_restarts_do_not_log_a_batch_again(bool afterPowerFailure)
    {
        for (int round = 0; round < 3; round++)
        {
            ChangeView();
            RestartAll(afterPowerFailure);
        }

        Assert.All(_cluster.Logs, log => Assert.Equal(Batches, CopiesIn(log)));
        Assert.Equal(Batches + 1, Add());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_rotation_logs_each_batch_once(bool afterViewChange)
    {
        if (afterViewChange)
        {
            ChangeView();
        }
        _cluster.Replicas.ForEach(replica => replica.RestartLog());
        RestartAll();

        Assert.All(_cluster.Logs, log => Assert.Equal(Batches, CopiesIn(log)));
        Assert.Equal(Batches + 1, Add());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void References_during_a_rotation_are_valid_however_it_ends(bool saved)
    {
        _cluster.Replicas.ForEach(replica => replica.BeginLog());
        Add();
        ChangeView();
        _cluster.Replicas.ForEach(replica => replica.EndLog(saved));
        ChangeView();
        RestartAll();

        Assert.All(_cluster.Logs, log => Assert.Equal(Batches + 1, CopiesIn(log)));
        Assert.Equal(Batches + 2, Add());
    }

    [Fact]
    public void A_batch_that_only_one_generation_holds_is_not_referred_to()
    {
        var logged = new LoggedBatches();
        Digest digest = Digest.Read(Enumerable.Repeat((byte)1, Digest.SizeBytes).ToArray());
        logged.Add(new SeqNum(1), digest);
        logged.Add(new SeqNum(2), digest);
        logged.Begin();
        logged.Add(new SeqNum(2), digest);
        logged.Add(new SeqNum(3), digest);
        logged.KeepBoth();

        Assert.Equal([2], Enumerable.Range(1, 3).Where(seq => logged.Contains(new SeqNum(seq), digest)));
    }

    /// <summary>The offline tools of earlier releases do not know references.</summary>
    [Fact]
    public void A_disk_with_space_gets_whole_batches()
    {
        _cluster.Logs[0].IsShortOfSpace = false;
        ChangeView();

        Assert.Equal(2 * Batches, CopiesIn(_cluster.Logs[0]));
    }

    private static int CopiesIn(MemoryVoteLog log)
    {
        int copies = 0;
        log.Read(record => copies += record.Length / OperationBytes);
        return copies;
    }

    /// <returns>The service's counter.</returns>
    private long Add()
    {
        byte[] operation = new byte[OperationBytes];
        operation[0] = (byte)'a';
        long tag = _cluster.Results[0].NextTag;
        _ = _cluster.Invoke(operation);
        _cluster.Pass(1_000_000);
        return BitConverter.ToInt64(_cluster.Results[0].Completed[tag]);
    }

    private void ChangeView()
    {
        View before = _cluster.Replicas[0].View;
        _cluster.Replicas.ForEach(replica => replica.LeaveView());
        _cluster.Pass(100_000);
        Assert.All(_cluster.Replicas, replica => Assert.True(replica.View > before));
    }

    private void RestartAll(bool afterPowerFailure = false)
    {
        for (int i = 0; i < _cluster.Config.N; i++)
        {
            _cluster.Restart(i, silently: afterPowerFailure);
        }
        _cluster.Pass(3_000_000);
    }
}

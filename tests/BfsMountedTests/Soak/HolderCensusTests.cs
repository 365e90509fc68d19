using BfsSoak.Machines;

namespace BfsTests.Mounted.Soak;

/// <summary>A long run fails unless it has had several holders of partial delegations, and recalls.</summary>
public sealed class HolderCensusTests
{
    private readonly HolderCensus _census = new();

    [Theory]
    [InlineData(0, 5, false)]
    [InlineData(9, 0, false)]
    [InlineData(9, 5, true)]
    public void A_long_run_fails_with_an_idle_holder_no_recall_or_the_whole_drive(int changes, int recalls, bool drive)
    {
        for (int i = 0; i < HolderCensus.EnoughSamples; i++)
        {
            Assert.Null(_census.Problem);
            _census.Sample(Sessions(Client(1, 9, recalls), Client(2, changes, 0, drive)));
        }
        Assert.StartsWith("the run did not exercise partial delegations", _census.Problem, StringComparison.Ordinal);
    }

    [Fact]
    public void One_sample_with_several_holders_and_a_recall_is_enough()
    {
        _census.Sample(Sessions(Client(1, 9, 1), Client(2, 9, 0)));
        for (int i = 0; i < HolderCensus.EnoughSamples; i++)
        {
            _census.Sample(Sessions());
        }
        Assert.Null(_census.Problem);
    }

    [Fact]
    public void Holders_are_overdue_from_a_row_of_samples_without_them_until_the_next_with_them()
    {
        for (int i = 0; i < HolderCensus.Patience; i++)
        {
            Assert.False(_census.AreOverdue);
            _census.Sample(Sessions(Client(1, 9, 0)));
        }
        Assert.True(_census.AreOverdue);
        _census.Sample(Sessions(Client(1, 9, 0), Client(2, 9, 0)));
        Assert.False(_census.AreOverdue);
    }

    [Fact]
    public void Replicas_that_do_not_answer_are_no_sample_and_no_reason_to_wait()
    {
        const string Failure = "bfs: no replica answers";
        for (int i = 0; i < HolderCensus.EnoughSamples; i++)
        {
            _census.Sample(Failure);
        }
        Assert.Null(_census.Problem);
        Assert.False(HolderCensus.LacksHolders(Failure));
        Assert.True(HolderCensus.LacksHolders(Sessions(Client(1, 9, 0))));
    }

    [Fact]
    public void The_summary_counts_each_change_and_recall_once()
    {
        _census.Sample(Sessions(Client(1, 100, 2), Client(2, 50, 0)));
        _census.Sample(Sessions(Client(1, 130, 3), Client(2, 7, 1)));
        _census.Sample(Sessions(Client(1, 130, 3)));
        _census.NoteKill(Sessions(Client(1, 130, 3)), client: 1);
        _census.NoteKill(Sessions(Client(1, 130, 3)), client: 2);
        Assert.Equal("partial delegations: 2 of 3 samples had several holders at work; at least 187 changes and "
            + "4 recalls; 1 holders killed", $"{_census}");
    }

    private static string Sessions(params string[] clients) => $$"""{"clients":[{{string.Join(',', clients)}}]}""";

    private static string Client(int id, int changes, int recalls, bool drive = false) =>
        $$"""{"id":{{id}},"hasDelegation":true,"holdsDrive":{{(drive ? "true" : "false")}},"""
        + $$""" "delegatedChanges":{{changes}},"recalls":{{recalls}}}""";
}

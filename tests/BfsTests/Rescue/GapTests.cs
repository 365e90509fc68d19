using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Hosting.Storage;
using BfsCore.Storage.Log;
using BfsReplica.Commands;
using BfsReplica.Offline;

namespace BfsTests.Rescue;

/// <summary>A running replica whose log shows that changes are missing. Its image is of batch 1.</summary>
public sealed class GapTests : IDisposable
{
    private readonly StoredDrive _drive = new();

    public GapTests() => _drive.Save();

    public void Dispose() => _drive.Dispose();

    /// <param name="records">Of null batches.</param>
    [Theory]
    [InlineData("Base 1, Committed 2, PrePrepared 3", null)]
    [InlineData("Base 0", "older than the image")]
    [InlineData("Base 1, Committed 3", "batch 3 has committed")]
    [InlineData("Base 1, PrePrepared 3", "batch 2 had not reached this replica")]
    public void A_gap_makes_the_archive_incomplete(string records, string? finding)
    {
        WriteLog(records);
        Report report = new Rescued(_drive.Replica).Report;
        Assert.Equal((true, false, finding is not null), (report.IsRunning, report.IsDamaged, report.IsIncomplete));
        Assert.All(report.Findings.Where(f => f.Severity == Severity.Incomplete),
            found => Assert.Contains(finding!, found.Text));
    }

    [Fact]
    public void After_a_damaged_record_a_rescue_exits_with_3_and_a_check_with_0()
    {
        WriteLog("Base 1, Committed 2, Committed 3");
        int second = VoteLogPosition.FirstOffset + VoteLogPosition.SizeOf(VoteRecord.HeaderBytes);
        Assert.Equal("3\n0\n2\n", Shell.Run(_drive.Root, $"""
            printf x | dd of=replica/votes.0 bs=1 seek={second + 20} conv=notrunc status=none
            set +e
            '{ClusterFixture.Program}' rescue replica -o drive.tar >>report 2>&1; echo $?
            '{ClusterFixture.Program}' fsck replica >>report 2>&1; echo $?
            grep -c '^incomplete: the vote log is damaged' report
            """));
    }

    private void WriteLog(string records)
    {
        using var log = VoteLogFile.Open(_drive.Replica);
        foreach (string[] words in records.Split(", ").Select(record => record.Split(' ')))
        {
            new VoteWriter(log).Mark(Enum.Parse<VoteRecordKind>(words[0]), new SeqNum(words[1][0] - '0'), default,
                default);
        }
    }
}

using System.Text;
using BfsCore;
using BfsCore.Hosting.Storage;
using BfsSim.Storage;

namespace BfsTests.State;

/// <summary>The vote log keeps what was synced, and knows when it may have lost something.</summary>
public sealed class VoteLogPowerTests
{
    private readonly SimulatedMachine _machine = new(1);

    [Fact]
    public void A_new_log_that_was_synced_survives_a_power_failure()
    {
        using (VoteLogFile log = Open())
        {
            Append(log, "one");
            log.Sync();
        }
        _machine.FailPower(PowerLoss.All);
        using VoteLogFile again = Open();
        Assert.Equal(["one"], Read(again));
    }

    /// <summary>Otherwise a replica that has lost its log would vote at its second start.</summary>
    [Fact]
    public void A_log_is_empty_until_it_has_a_record()
    {
        Open().Dispose();
        using VoteLogFile again = Open();
        Assert.True(again.IsEmpty);
    }

    /// <summary>Of the second attempt only the header reaches the disk, in front of the records of the first.</summary>
    [Fact]
    public void An_interrupted_rotation_cannot_pass_for_a_later_one()
    {
        using (VoteLogFile log = Open())
        {
            Append(log, "old");
            log.Begin();
            Append(log, "old");
            log.KeepBoth();
            Append(log, new string('x', 100));
        }
        _machine.Files.SyncAll();
        byte[] firstAttempt = _machine.Read("votes.1", 8192);
        using (VoteLogFile log = Open())
        {
            Append(log, "durable");
            log.Sync();
            Rotate(log, "durable");
        }
        _machine.Files.Find("votes.1")!.Write(4096, firstAttempt.AsSpan(4096));
        _machine.FailPower(PowerLoss.None);
        using VoteLogFile again = Open();
        Assert.Contains("durable", Read(again));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void The_generation_before_does_not_pass_for_the_whole_log(bool isRemoved)
    {
        using (VoteLogFile log = Open())
        {
            Append(log, "old");
            Rotate(log, "new");
            Append(log, "vote");
        }
        if (isRemoved)
        {
            _machine.Files.Remove(name => name == "votes.1");
        }
        else
        {
            _machine.Files.Find("votes.1")!.Flip(0, 1);
        }
        using VoteLogFile again = Open();
        Assert.Equal(["old"], Read(again));
        Assert.True(again.MayHaveLostItsEnd);
    }

    [Fact]
    public void A_torn_generation_is_reported_by_one_start_only()
    {
        using (VoteLogFile log = Open())
        {
            Append(log, "old");
            Rotate(log, "new");
        }
        _machine.Files.Find("votes.1")!.Flip(4096 + 8, 1);
        using (VoteLogFile log = Open())
        {
            Assert.True(log.MayHaveLostItsEnd);
            log.Adopt();
        }
        using VoteLogFile again = Open();
        Assert.False(again.MayHaveLostItsEnd);
    }

    /// <summary>
    /// Records are numbers, and a rotation carries the last three over. Processes are killed at any operation.
    /// </summary>
    [Fact]
    public void An_interrupted_log_has_no_gap_and_all_synced_records()
    {
        for (int seed = 0; seed < 300; seed++)
        {
            var machine = new SimulatedMachine(seed);
            int synced = 0, written = 0;
            for (int life = 0; life < 8; life++)
            {
                SimProcess process = machine.Start();
                using VoteLogFile log = VoteLogFile.Open(process, SimulatedMachine.Directory);
                int[] found = [.. Read(log).Select(int.Parse)];
                int last = found.LastOrDefault();
                Assert.Equal(Enumerable.Range(last - found.Length + 1, found.Length), found);
                Assert.InRange(last, log.MayHaveLostItsEnd || log.IsEmpty ? synced : written, written + 1);
                written = last;
                process.Interrupt(() =>
                {
                    log.Adopt();
                    while (true)
                    {
                        Step(log, machine.Random.Below(8), ref written, ref synced);
                    }
                }, machine.Random.Below(40));
                if (machine.Random.PerMille(600))
                {
                    machine.FailPower(PowerLoss.Some);
                }
            }
        }

        static void Step(VoteLogFile log, int what, ref int written, ref int synced)
        {
            if (what == 0)
            {
                log.Sync();
                synced = written;
                return;
            }
            if (what == 1)
            {
                log.Begin();
                Append(log, [.. Enumerable.Range(written - 2, 3).Where(number => number > 0).Select(Record)]);
                log.KeepBoth();
            }
            Append(log, Record(written + 1));
            written++;
            if (what == 1)
            {
                log.Switch();
            }
        }

        static string Record(int number) => $"{number}".PadLeft(number * 700 % 3000, '0');
    }

    internal static void Append(IVoteLog log, params string[] records)
    {
        foreach (string record in records)
        {
            Encoding.UTF8.GetBytes(record, log.Reserve(record.Length));
            log.Append();
        }
    }

    internal static void Rotate(IVoteLog log, string first)
    {
        log.Begin();
        Append(log, first);
        log.KeepBoth();
        log.Switch();
    }

    internal static List<string> Read(IVoteLog log)
    {
        var found = new List<string>();
        log.Read(record => found.Add(Encoding.UTF8.GetString(record)));
        return found;
    }

    private VoteLogFile Open() => VoteLogFile.Open(_machine.Start(), SimulatedMachine.Directory);
}

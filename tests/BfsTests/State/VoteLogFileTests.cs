using BfsCore.Hosting.Storage;
using BfsCore.Storage.Log;

namespace BfsTests.State;

/// <summary>The vote log on disk: whole records, the valid generation, and nothing else.</summary>
public sealed class VoteLogFileTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("bfs-votes-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private static void Append(VoteLogFile log, params string[] records)
    {
        foreach (string record in records)
        {
            System.Text.Encoding.UTF8.GetBytes(record, log.Reserve(record.Length));
            log.Append();
        }
    }

    private static string Read(VoteLogFile log)
    {
        var found = new List<string>();
        log.Read(record => found.Add(System.Text.Encoding.UTF8.GetString(record)));
        return string.Join(' ', found);
    }

    private string Reopened()
    {
        using VoteLogFile log = VoteLogFile.Open(_directory);
        return Read(log);
    }

    [Fact]
    public void Records_are_found_again()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Assert.True(log.IsEmpty);
            Append(log, "one", "a longer one", "three");
        }
        Assert.Equal("one a longer one three", Reopened());
    }

    /// <summary>Without a clean stop, the last record may be that of a process that was killed.</summary>
    [Theory]
    [InlineData(true, 0, true)]
    [InlineData(true, 2, true)]
    [InlineData(false, 1, true)]
    [InlineData(false, 2, false)]
    [InlineData(true, 4, false)]
    public void A_damaged_record_is_told_from_the_end_of_the_log(bool stopsCleanly, int damaged, bool isNoticed)
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "one", "two", "three");
            log.Sync(stopsCleanly);
        }
        using (FileStream file = File.OpenWrite(Path.Combine(_directory, "votes.0")))
        {
            file.Position = VoteLogPosition.FirstOffset + (damaged * VoteLogPosition.SizeOf(3))
                + VoteLogPosition.RecordHeaderBytes;
            file.WriteByte(0xff);
        }

        using VoteLogFile reopened = VoteLogFile.Open(_directory);
        Assert.Equal(isNoticed, reopened.HasLostRecords);
    }

    [Fact]
    public void Zeros_that_are_written_ahead_of_small_syncs_harm_no_record()
    {
        string[] records =
            [.. Enumerable.Range(0, 300).Select(i => $"{i}".PadRight(i % 70 == 9 ? 600_000 : 5000, 'x'))];
        foreach (string[] ofOneStart in records.Chunk(100))
        {
            using VoteLogFile log = VoteLogFile.Open(_directory);
            foreach (string record in ofOneStart)
            {
                _ = log.RequestSync();
                Append(log, record);
            }
        }
        Assert.Equal(string.Join(' ', records), Reopened());
    }

    /// <summary>Within a page, to its very end, and over many.</summary>
    [Fact]
    public void Records_of_all_sizes_follow_each_other()
    {
        string[] records = [.. new[] { 1, 4072, 4088, 16_383, 5, 16_384, 7, 8, 300_000, 70_000, 3, 4096 }
            .Select((size, i) => new string((char)('a' + i), size))];
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, records);
            Assert.Equal(string.Join(' ', records), Read(log));
        }
        Assert.Equal(string.Join(' ', records), Reopened());
    }

    /// <summary>The system's own memory has all of it, which says nothing of the disk.</summary>
    [Fact]
    public void A_start_after_a_disk_error_is_treated_as_after_a_power_failure()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "one");
            log.MarkTailAsLost();
            Append(log, "two");
        }
        using VoteLogFile again = VoteLogFile.Open(_directory);
        Assert.True(again.MayHaveLostItsEnd);
        Assert.Equal("one two", Read(again));
    }

    [Fact]
    public void A_generation_counts_once_it_is_whole()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "old", "older");
            log.Begin();
            Append(log, "half");
        }
        Assert.Equal("old older", Reopened());
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            log.Begin();
            Append(log, "new");
            log.KeepBoth();
            log.Switch();
            Append(log, "newer");
        }
        Assert.Equal("new newer", Reopened());
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            log.Begin();
            Append(log, "given up");
            log.Abandon();
            Append(log, "newest");
        }
        Assert.Equal("new newer newest", Reopened());
    }

    /// <summary>While the image that it starts from is being saved, either generation alone must be enough.</summary>
    [Fact]
    public void Appends_go_to_both_generations_until_the_switch()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "old");
            log.Begin();
            Append(log, "new");
            log.KeepBoth();
            Append(log, "both");
            Assert.Equal("old both", Read(log));
        }
        Assert.Equal("old both", Reopened());
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            log.Begin();
            Append(log, "new");
            log.KeepBoth();
            Append(log, "two", new string('x', 3 << 20), "three");
            log.Switch();
            Append(log, "four");
        }
        Assert.Equal($"new two {new string('x', 3 << 20)} three four", Reopened());
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            log.Begin();
            log.KeepBoth();
            Append(log, "five");
            log.Abandon();
            Append(log, "six");
        }
        Assert.EndsWith(" four five six", Reopened());
    }

    /// <summary>A replica that has much to save does not wait for the disk before it begins.</summary>
    [Fact]
    public void A_generation_is_brought_to_the_disk_so_that_the_next_may_begin()
    {
        using VoteLogFile log = VoteLogFile.Open(_directory);
        using var synced = new ManualResetEventSlim();
        log.SyncEnded = synced.Set;
        log.Begin();
        log.KeepBoth();
        Assert.True(log.MayBegin);
        log.Switch();
        Assert.True(synced.Wait(TimeSpan.FromMinutes(1)));
        Assert.True(log.MayBegin);
    }

    [Fact]
    public void Records_that_an_earlier_generation_left_in_the_file_are_not_read()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "aaaaaaaa", "bbbbbbbb", "cccccccc");
            log.Begin();
            log.KeepBoth();
            log.Switch();
            log.Begin();
            Append(log, "dddddddd");
            log.KeepBoth();
            log.Switch();
        }
        Assert.Equal("dddddddd", Reopened());
    }

    /// <summary>The header of the new file had reached the disk, and what it began with had not.</summary>
    [Fact]
    public void A_generation_whose_beginning_was_lost_with_the_power_does_not_count()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "old", "older");
            log.Begin();
            Append(log, "old", "renewed");
            log.KeepBoth();
            log.Switch();
        }
        string file = Path.Combine(_directory, "votes.1");
        byte[] bytes = File.ReadAllBytes(file);
        int at = bytes.AsSpan().IndexOf("renewed"u8);
        byte[] lost = [.. bytes];
        Array.Clear(lost, at, 7);
        File.WriteAllBytes(file, lost);
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Assert.True(log.MayHaveLostItsEnd);
            Assert.Equal("old older", Read(log));
            // The lost record may turn up again behind the one that is written in its place.
            File.WriteAllBytes(file, bytes);
            log.Begin();
            Append(log, "old");
            log.KeepBoth();
            log.Switch();
        }
        Assert.Equal("old", Reopened());
    }

    [Fact]
    public void A_power_failure_shows_unless_the_log_was_closed()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "one");
            log.Sync(clean: true);
        }
        FailPower();
        Assert.False(VoteLogFile.MayLackItsEnd(_directory));
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Assert.False(log.MayHaveLostItsEnd);
            log.Adopt();
        }
        Assert.False(VoteLogFile.MayLackItsEnd(_directory));
        FailPower();
        Assert.True(VoteLogFile.MayLackItsEnd(_directory));
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Assert.True(log.MayHaveLostItsEnd);
        }

        void FailPower()
        {
            using FileStream file = File.OpenWrite(Path.Combine(_directory, "votes.0"));
            file.Position = 16;
            file.Write(Guid.NewGuid().ToByteArray());
        }
    }

    [Fact]
    public void A_record_that_is_not_whole_is_the_end()
    {
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "first", "second", "third");
        }
        string file = Path.Combine(_directory, "votes.0");
        byte[] bytes = File.ReadAllBytes(file);
        int at = bytes.AsSpan().IndexOf("second"u8);
        bytes[at + 2] ^= 1;
        File.WriteAllBytes(file, bytes);
        Assert.Equal("first", Reopened());
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, "next");
        }
        Assert.Equal("first next", Reopened());
    }

    [Fact]
    public void The_log_grows_and_takes_large_records()
    {
        string large = new('x', 9 << 20);
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            Append(log, large, "small", large);
        }
        Assert.Equal($"{large} small {large}", Reopened());
    }

    /// <summary>Blocks are released when no sync is waiting, and no record is lost with them.</summary>
    [Fact]
    public void The_space_of_large_writes_is_released_later()
    {
        string large = new('x', 1 << 20);
        using (VoteLogFile log = VoteLogFile.Open(_directory))
        {
            for (int i = 0; i < 110; i++)
            {
                Append(log, large);
            }
            log.Begin();
            Append(log, "small");
            log.KeepBoth();
            log.Switch();
            log.Begin();
            Append(log, "one");
            log.KeepBoth();
            log.Switch();
            Assert.True(log.ExcessBytes > 80 << 20);
            log.TruncateIdle();
            Assert.InRange(log.ExcessBytes, 0, VoteLogFile.UsualBytes);
            Append(log, large, "two");
        }
        Assert.Equal($"one {large} two", Reopened());
    }
}

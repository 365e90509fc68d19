using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Membership;
using BfsCore.Storage.Image;

namespace BfsTests.State;

/// <summary>A replica's files on a disk where another process takes every block that is or becomes free.</summary>
[Trait("Category", "Mounted")]
public sealed class LastBlockTests : IDisposable
{
    private const int StateBytes = 1 << 20;
    private const int Rounds = 4;

    private readonly string _root = Directory.CreateTempSubdirectory("bfs-last-block-").FullName;
    private LoopDisks? _disks;

    public void Dispose()
    {
        _disks?.Dispose();
        Directory.Delete(_root, recursive: true);
    }

    [LoopDisksFact]
    public void Saves_go_on() => SaveAgainAndAgain(NewDisk("ext4"));

    [BtrfsFact]
    public void Saves_go_on_where_each_write_needs_a_new_block() => SaveAgainAndAgain(NewDisk("btrfs"));

    [LoopDisksFact]
    public void A_counter_goes_on_and_never_back()
    {
        string disk = NewDisk("ext4"), path = Path.Combine(disk, "counter");
        ulong last = new FileCounter(path).Next();
        for (int round = 0; round < Rounds; round++)
        {
            LoopDisks.Fill(disk);
            ulong next = new FileCounter(path).Next();
            Assert.True(next > last);
            last = next;
        }
    }

    [BtrfsFact]
    public void Votes_and_views_go_on_in_files_that_were_brought_to_btrfs()
    {
        string disk = NewDisk("btrfs"), storePath = Path.Combine(disk, "stable.store");
        BringFilesWithOneVote(disk);
        using (VoteLogFile log = VoteLogFile.Open(disk))
        {
            var store = new FileStableStore(storePath, principals: 4);
            Assert.Equal(new View(1), store.LoadView());
            for (byte round = 2; round <= Rounds; round++)
            {
                LoopDisks.Fill(disk);
                Vote(log, round);
                store.SaveView(new View(round));
            }
        }
        _disks!.Restart();
        Assert.Equal([1, 2, 3, 4], VotesIn(disk));
        Assert.Equal(new View(Rounds), new FileStableStore(storePath, principals: 4).LoadView());
    }

    [BtrfsFact]
    public void A_log_that_cannot_be_copied_stays_whole()
    {
        string disk = NewDisk("btrfs");
        BringFilesWithOneVote(disk);
        LoopDisks.Fill(disk);
        Assert.Equal([1], VotesIn(disk));
        Assert.Empty(Directory.GetFiles(disk, "*.new"));
        using VoteLogFile log = VoteLogFile.Open(disk);
        Assert.False(log.IsWrittenInPlace);
    }

    [BtrfsFact]
    public void A_copy_that_a_power_failure_has_left_unfinished_is_made_again()
    {
        string disk = NewDisk("btrfs");
        BringFilesWithOneVote(disk);
        File.WriteAllBytes(Path.Combine(disk, "votes.0.new"), new byte[4096]);
        Assert.Equal([1], VotesIn(disk));
        Assert.Empty(Directory.GetFiles(disk, "*.new"));
        using VoteLogFile log = VoteLogFile.Open(disk);
        Assert.True(log.IsWrittenInPlace);
    }

    private string NewDisk(string fileSystem)
    {
        string disk = Path.Combine(_root, "disk");
        _disks = new LoopDisks(Path.Combine(_root, "images"), [disk], megabytes: 300, fileSystem);
        return disk;
    }

    /// <summary>As earlier releases made them, too: without any attribute.</summary>
    private void BringFilesWithOneVote(string disk)
    {
        using (VoteLogFile log = VoteLogFile.Open(_root))
        {
            Vote(log, 1);
        }
        new FileStableStore(Path.Combine(_root, "stable.store"), principals: 4).SaveView(new View(1));
        foreach (string file in Directory.GetFiles(_root))
        {
            File.WriteAllBytes(Path.Combine(disk, Path.GetFileName(file)), File.ReadAllBytes(file));
        }
    }

    private static void Vote(VoteLogFile log, byte vote)
    {
        log.Reserve(1)[0] = vote;
        log.Append();
        log.Sync();
    }

    private static List<byte> VotesIn(string disk)
    {
        using VoteLogFile log = VoteLogFile.Open(disk);
        var votes = new List<byte>();
        log.Read(record => votes.Add(record[0]));
        return votes;
    }

    private static void SaveAgainAndAgain(string disk)
    {
        byte[] expected;
        using (StateFile file = StateFile.Open(disk, StateBytes))
        {
            for (int round = 1; round <= Rounds; round++)
            {
                file.KeepReserve();
                LoopDisks.Fill(disk);
                // All that was in use changes, and more is.
                new Random(round).NextBytes(file.State.Modify(0, round * StateBytes / Rounds));
                file.State.TakeCheckpoint(new SeqNum(round));
                file.Save(new SeqNum(round));
            }
            expected = StateFileTests.Memory(file.State);
        }
        using StateFile again = StateFile.Open(disk, StateBytes);
        Assert.Equal(expected, StateFileTests.Memory(again.State));
    }
}

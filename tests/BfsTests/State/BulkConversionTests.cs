using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Host;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage.Image;
using BfsCore.Storage.Migrations;
using BfsSim.Storage;
using Microsoft.Extensions.Logging.Abstractions;
using static BfsTests.State.Release110Writer;

namespace BfsTests.State;

/// <summary>A start converts the files in which release 1.1.0 kept bulk data outside of the vote log.</summary>
public sealed class BulkConversionTests
{
    private const int PageBytes = PagedState.PageBytes, HeadBytes = VoteRecord.HeaderBytes + 5;

    /// <summary>The records before the batch that is only in the spool.</summary>
    private const int SyncedRecords = 4;

    private static readonly ClusterConfig s_config = new()
    {
        Mode = ClusterMode.NoRep,
        Replicas = [new ReplicaInfo(default, "", 0, default)],
        Clients = [],
        ServiceStateBytes = 200 * PageBytes,
    };

    // The service's first page, and pages that hold blocks: one below the image's last used page, and one beyond.
    private static readonly long s_first = ReplyTable.SizeFor(s_config) / PageBytes;
    private static readonly long s_placed = s_first + 10, s_beyond = s_first + 150;

    /// <summary>What the engine has logged above the image's checkpoint.</summary>
    private static readonly byte[][] s_records =
    [
        Mark(VoteRecordKind.Base, 0), Batch(3, 1, 2, 0, 3), Mark(VoteRecordKind.Prepared, 3), Batch(4, 4, 5),
        Batch(5, 6), Mark(VoteRecordKind.Prepared, 5),
    ];

    private SimulatedMachine _machine = new(1);

    private SimFile Image => _machine.Files.Find("state.image")!;

    [Theory]
    [InlineData(null)]
    [InlineData((int)PowerLoss.Some)]
    [InlineData((int)PowerLoss.All)]
    public void A_conversion_that_is_interrupted_at_any_change_loses_nothing(int? loss)
    {
        bool wasKilled = true;
        for (int changes = 0; wasKilled; changes++)
        {
            _machine = new SimulatedMachine(changes);
            Store();
            wasKilled = Interrupt(changes);
            // The next start must not rely on what the first has left unsynced.
            _ = Interrupt(_machine.Random.Below(20));
            if (loss is not null)
            {
                _machine.FailPower((PowerLoss)loss);
            }

            using ReplicaStorage storage = Open();
            int count = loss is null || !wasKilled ? s_records.Length : Math.Max(SyncedRecords, Read(storage).Count);
            AssertConverted(storage, s_records[..count]);
            Assert.Equal(loss is not null, storage.MayHaveLostVotes);
        }
    }

    [Fact]
    public void A_clean_stop_stays_one_across_a_reboot_and_any_power_failure()
    {
        bool wasKilled = true;
        for (int changes = 0; wasKilled; changes++)
        {
            _machine = new SimulatedMachine(changes);
            Store(isClean: true);
            _machine.FailPower(PowerLoss.None);
            wasKilled = Interrupt(changes);
            _machine.FailPower(PowerLoss.Some);

            using ReplicaStorage storage = Open();
            AssertConverted(storage, s_records);
            Assert.False(storage.MayHaveLostVotes);
        }
    }

    [Theory]
    [InlineData("state.regions")]
    [InlineData("state.digests")]
    public void The_log_names_the_strays_if_a_file_is_lost(string lost)
    {
        Store();
        Image.Punch((s_placed + 60) * PageBytes, PageBytes);
        _machine.Files.Remove(name => name == lost);

        using ReplicaStorage storage = Open();
        AssertConverted(storage, s_records);
    }

    /// <summary>A crash-only replica must then be blank, or it would deny what it has synced.</summary>
    [Theory]
    [InlineData(FaultModel.Byzantine, false)]
    [InlineData(FaultModel.Crashes, false)]
    [InlineData(FaultModel.Crashes, true)]
    public void Data_whose_loss_no_power_failure_explains_ends_the_log_as_damage(FaultModel model, bool isUnreadable)
    {
        Store(config: s_config with { Tolerates = model });
        Image.Flip(s_beyond * PageBytes, 1);
        if (isUnreadable)
        {
            _machine.FailPower(PowerLoss.None);
            Image.MakeUnreadable(s_beyond);
        }
        Open(s_config with { Tolerates = model }).Dispose();

        using ReplicaStorage storage = Open(s_config with { Tolerates = model });
        byte[][] blank = model == FaultModel.Crashes ? [Mark(VoteRecordKind.Blank, 0)] : [];
        AssertConverted(storage, [.. s_records[..3], .. blank, Mark(VoteRecordKind.NonVoting, 0)]);
        Assert.True(storage.MayHaveLostVotes);
    }

    [Theory]
    [InlineData("state.image")]
    [InlineData("state.image state.digests state.journal state.meta state.regions votes.spool")]
    public void Starts_without_the_image_fail_and_lose_nothing_if_it_is_put_back(string lost)
    {
        Store();
        Dictionary<string, SimFile> files = lost.Split(' ').ToDictionary(name => name, n => _machine.Files.Find(n)!);
        _machine.Files.Remove(files.ContainsKey);
        for (int start = 0; start < 2; start++)
        {
            Assert.Contains("put back the files state.*", Assert.Throws<StateFileException>(() => Open()).Message);
        }
        files.ToList().ForEach(file => _machine.Files.Link(file.Key, file.Value));

        using ReplicaStorage storage = Open();
        AssertConverted(storage, s_records);
    }

    /// <summary>An intruder may have forged it.</summary>
    [Fact]
    public void A_log_without_its_image_stops_no_recovery()
    {
        Store();
        _machine.Files.Remove(name => name is not ("votes.0" or "votes.1"));

        using ReplicaStorage storage = Open(_machine.Start(), s_config, recovers: true);
        Assert.Equal([s_records[0], Mark(VoteRecordKind.NonVoting, 0)], Read(storage));
        Assert.True(storage.MayHaveLostVotes);
    }

    [Fact]
    public void A_log_that_exceeds_the_reserve_of_a_full_disk_is_converted_once_there_is_space()
    {
        byte[] large = Batch(6, new byte[BulkStub.MaxBlocks]);
        Store();
        using (VoteLogFile log = VoteLogFile.Open(_machine.Start(), SimulatedMachine.Directory))
        {
            Append(log, Move(6, [new(0, BulkStub.MaxBlocks, BlockRun.Zeros)], []));
            Append(log, [.. Enumerable.Repeat(Stub(6, slot: -1, large, HeadBytes), 20)]);
        }
        _machine.Files.FreeBytes = 0;
        Assert.Contains("needs up to 29 MB: make room", Assert.Throws<StateFileException>(() => Open()).Message);

        _machine.Files.FreeBytes += 8 << 20;
        using ReplicaStorage storage = Open();
        Assert.Equal(s_records.Length + 20, Read(storage).Count);
        Assert.True(Read(storage)[^1].AsSpan().SequenceEqual(large));
    }

    private static byte[] Mark(VoteRecordKind kind, long seq)
    {
        var record = new byte[VoteRecord.HeaderBytes];
        VoteRecord.Write(record, kind, new SeqNum(seq), default, default);
        return record;
    }

    private static byte[] Batch(long seq, params byte[] blocks) =>
        [.. Mark(VoteRecordKind.PrePrepared, seq), 1, 2, 3, 4, 5, .. Blocks(blocks), 6, 7];

    /// <summary>One block that is filled with each byte.</summary>
    private static byte[] Blocks(params byte[] blocks)
    {
        var content = new byte[blocks.Length * PageBytes];
        for (int i = 0; i < blocks.Length; i++)
        {
            content.AsSpan(i * PageBytes, PageBytes).Fill(blocks[i]);
        }
        return content;
    }

    private static void Append(VoteLogFile log, params byte[][] records)
    {
        foreach (byte[] record in records)
        {
            record.CopyTo(log.Reserve(record.Length));
            log.Append();
        }
    }

    private static List<byte[]> Read(ReplicaStorage storage)
    {
        var records = new List<byte[]>();
        storage.Votes.Read(record => records.Add(record.ToArray()));
        return records;
    }

    private static ReplicaStorage Open(SimProcess process, ClusterConfig config, bool recovers = false) =>
        ReplicaStorage.Open(new StorageHost(process, SimulatedMachine.Directory, () => 0), config, recovers,
            NullLogger.Instance, _ => { });

    private ReplicaStorage Open(ClusterConfig? config = null) => Open(_machine.Start(), config ?? s_config);

    private bool Interrupt(int changes)
    {
        SimProcess process = _machine.Start();
        return process.Interrupt(() => Open(process, s_config).Dispose(), changes);
    }

    private void AssertConverted(ReplicaStorage storage, byte[][] records)
    {
        Assert.Equal(records.Select(Convert.ToBase64String), Read(storage).Select(Convert.ToBase64String));
        Assert.True(storage.Pages.IsTrusted, storage.StatusText);
        Assert.Equal(2, storage.Pages.LastCheckpoint.Value);
        Assert.True(storage.Pages.Compare(0, storage.Pages.PageCount));
        Assert.Equal([s_first + 5, s_first + 100], Image.UsedPages);
        Assert.All((string[])["state.regions", "votes.spool"], name => Assert.Null(_machine.Files.Find(name)));
    }

    /// <summary>The files of a replica that was killed. All but the spool are synced.</summary>
    private void Store(bool isClean = false, ClusterConfig? config = null)
    {
        StoreImage(config ?? s_config);
        Put("state.regions", Regions(new(0, 1 << 16)));
        Image.Write(s_placed * PageBytes, Blocks(1, 2));
        Image.Write(s_beyond * PageBytes, Blocks(4, 5));
        // The log has lost this one's records.
        Image.Write((s_placed + 60) * PageBytes, Blocks(9));

        using VoteLogFile log = VoteLogFile.Open(_machine.Start(), SimulatedMachine.Directory);
        Append(log, s_records[0], Stub(2, slot: 0, Batch(2, 8), HeadBytes));
        long cut = log.Parts.Current.End;
        Append(log, Stub(9, slot: 0, Batch(9, 9), HeadBytes), Mark(VoteRecordKind.Prepared, 9));
        Append(log, Cut(cut, log.Parts.Current.End, isTentative: false), Stub(3, slot: 0, s_records[1], HeadBytes),
            s_records[2], Move(3, [new(0, 2, s_placed), new(2, 1, BlockRun.Zeros), new(3, 1, BlockRun.InLog)],
                Blocks(3)),
            Stub(4, slot: 0, s_records[3], HeadBytes), Move(4, [new(0, 2, s_beyond)], []),
            Stub(5, slot: 1, s_records[4], HeadBytes), s_records[5]);
        log.Sync(isClean);
        _machine.Files.SyncAll();
        Put("votes.spool", []).Write(BulkStub.MaxBlocks * PageBytes, Blocks(6));
    }

    /// <summary>Checkpoint 1, and the complete journal of checkpoint 2, whose only page was placed.</summary>
    private void StoreImage(ClusterConfig config)
    {
        using StateFile file = StateFile.Open(_machine.Start(), SimulatedMachine.Directory,
            Replica.StateBytes(config), new StateFileOptions(config.Identity()));
        file.State.Modify((s_first + 100) * PageBytes, PageBytes).Fill(7);
        file.State.TakeCheckpoint(new SeqNum(1));
        file.Save(new SeqNum(1));
        byte[] meta = _machine.Read("state.meta", StateMeta.MaxBytes);
        file.State.Modify((s_first + 5) * PageBytes, PageBytes).Fill(8);
        file.State.TakeCheckpoint(new SeqNum(2));
        file.BeginSave(new SeqNum(2));
        file.RunSave();
        Put("state.meta", MarkMeta(meta));
        Put("state.journal", MarkPlaced(_machine.Read("state.journal", 2 * PageBytes)));
    }

    private SimFile Put(string name, byte[] content)
    {
        var file = new SimFile(_machine.Files);
        file.Write(0, content);
        _machine.Files.Link(name, file);
        return file;
    }
}

using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Hosting.Storage;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim;
using BfsSim.Storage;

namespace BfsTests.State;

/// <summary>
/// Uses log and image as a replica does, over the simulator's disk, and checks each start against what it has appended,
/// synced and saved. A request copies its blocks to some pages, and clears others.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "Live disposes of what it opens.")]
internal sealed class BulkReplica(SimulatedMachine machine)
{
    public const int Pages = 200;
    private const int PageBytes = PagedState.PageBytes;
    private const int HeadBytes = 16;

    private readonly SimRandom _random = machine.Random.Fork();

    // What outlives a process: the records, the last that a crash and a power failure leave, and the possible images.
    private List<Entry> _history = [];
    private long _lastId, _appendedId, _durableId;
    private readonly Dictionary<long, Digest> _images = new() { [0] = default };
    private int _cursor;

    // The running process.
    private SimProcess _process = null!;
    private StateFile? _file;
    private VoteLogFile? _votes;
    private BulkLog? _log;
    private readonly Queue<(long Number, long Id)> _syncs = new();
    private readonly Dictionary<long, byte[]> _batches = [];
    private long _executed, _stable, _saving;
    private int _saveStep;
    private bool _isRotating;

    /// <param name="Request">Empty for a record that is no batch.</param>
    private sealed record Entry(long Id, long Seq, byte[] Request);

    public BulkLog Log => _log!;

    public StateFile File => _file!;

    public bool MayHaveLostItsEnd => _votes!.MayHaveLostItsEnd;

    public bool HasLostRecords => _votes!.HasLostRecords;

    /// <summary>How often a start has found less than was appended.</summary>
    public int LostTails { get; private set; }

    private PagedState State => _file!.State;

    /// <summary>Runs a process until it returns, exceeds a number of disk changes, or ends on a full disk.</summary>
    /// <returns>Whether it was killed.</returns>
    public bool Live(Action work, int changes = int.MaxValue, bool recovers = false, bool checks = true)
    {
        _process = machine.Start();
        try
        {
            return _process.Interrupt(() =>
            {
                Open(recovers);
                if (checks)
                {
                    Replay();
                }
                work();
            }, changes);
        }
        catch (IOException) when (machine.Files.FreeBytes is not null)
        {
            return false;
        }
        finally
        {
            _process.ChangesLeft = -1;
            _votes?.Dispose();
            _log?.Dispose();
            _file?.Dispose();
            (_votes, _log, _file) = (null, null, null);
        }
    }

    public void KillAfter(int changes) => _process.ChangesLeft = changes;

    public void FailPower(PowerLoss loss)
    {
        machine.FailPower(loss);
        _appendedId = _durableId;
    }

    /// <summary>One thing that a replica may do next.</summary>
    public void Step()
    {
        Action step = _random.Choose<Action>(Vote, Vote, Vote, Execute, Execute, Execute, Execute, Mark, RequestSync,
            LetTimePass, LetTimePass, MakeStable, ContinueSave, ContinueSave, ContinueSave, Rare);
        step();
        NoteSyncs();

        void LetTimePass() => machine.LetTimePass(_random.Choose(10, 10, 10, 200_000));
        void Rare() => _random.Choose<Action>(Replace, Replace, Repeat, Sync)();
    }

    /// <summary>Logs the next batch, usually for pages that have long been free.</summary>
    public void Vote()
    {
        int blocks = _random.Between(1, 4);
        _cursor = (_cursor + blocks) % (Pages - 8);
        Vote(_random.PerMille(150) ? _random.Below(Pages - 8) : _cursor - Math.Min(_cursor, blocks), blocks,
            cleared: _random.PerMille(300) ? Math.Max(0, _cursor - 8) : (_cursor + 20) % (Pages - 8));
    }

    public void Vote(int page, int blocks, int cleared = Pages - 8)
    {
        var request = new byte[Request.HeaderBytes + HeadBytes + (blocks * PageBytes) + 8];
        _random.Fill(request.AsSpan(Request.HeaderBytes));
        BinaryPrimitives.WriteInt32LittleEndian(request.AsSpan(72), HeadBytes + (blocks * PageBytes));
        (request[Request.HeaderBytes], request[Request.HeaderBytes + 1]) = ((byte)page, (byte)cleared);
        if (blocks == 3)
        {
            request.AsSpan(Request.HeaderBytes + HeadBytes + PageBytes, PageBytes).Clear();
        }
        SHA256.HashData(request.ToArray(), request.AsSpan(16));
        Append(NextSeq, request);
    }

    public void Execute()
    {
        if (!_batches.TryGetValue(_executed + 1, out byte[]? request))
        {
            return;
        }
        const int Start = Request.HeaderBytes + HeadBytes;
        var digests = new Digest[Request.OperationBytesOf(request) / PageBytes];
        PageDigests.Of(request.AsSpan(Start, digests.Length * PageBytes), digests);
        State.Operation.Set(request, Start + (digests.Length * PageBytes), digests, digests.Length);
        for (int i = 0; i < 8; i++)
        {
            State.ClearPage((request[Request.HeaderBytes + 1] + i) * PageBytes);
        }
        for (int i = 0; i < digests.Length; i++)
        {
            State.SetPage((request[Request.HeaderBytes] + i) * PageBytes,
                request.AsSpan(Start + (i * PageBytes), PageBytes));
        }
        State.Operation.End(Request.DigestOf(request));
        State.TakeCheckpoint(new SeqNum(++_executed));
    }

    /// <summary>The request of a batch is ordered once more, long after its execution perhaps.</summary>
    public void Repeat(long seq)
    {
        if (_batches.GetValueOrDefault(seq) is { } request)
        {
            Append(NextSeq, request);
        }
    }

    /// <summary>What a replica does before it exits for a failed sync.</summary>
    public void FailSync() => _votes!.MarkTailAsLost();

    public void Mark() => Append(NextSeq, []);

    public void StopVoting() => new VoteWriter(Log).Mark(VoteRecordKind.NonVoting, default, default, default);

    public void RequestSync() => _syncs.Enqueue((Log.RequestSync(), _lastId));

    public void Sync()
    {
        Log.Sync();
        _durableId = _lastId;
    }

    /// <summary>Saves all that was executed.</summary>
    public void Save()
    {
        _stable = _executed;
        do
        {
            ContinueSave();
        }
        while (_saveStep > 0);
    }

    /// <summary>The records that the log replays, without any check.</summary>
    public int CountRecords()
    {
        int count = 0;
        Log.Read(record =>
        {
            if (record[0] != (byte)VoteRecordKind.NonVoting)
            {
                count++;
            }
        });
        _votes!.Adopt();
        Log.Sync();
        return count;
    }

    private long NextSeq => _batches.Keys.Append(_executed).Max() + 1;

    private void NoteSyncs()
    {
        while (_syncs.TryPeek(out (long Number, long Id) sync) && sync.Number <= Log.Synced)
        {
            _durableId = Math.Max(_durableId, _syncs.Dequeue().Id);
        }
    }

    /// <summary>A new view has another batch at a number, or moves a later one there.</summary>
    private void Replace()
    {
        long seq = _stable + 1 + _random.Below(NextSeq - _stable);
        byte[]? moved = _random.PerMille(500) ? _batches.GetValueOrDefault(seq + 1) : null;
        _batches.Keys.Where(later => later >= seq).ToList().ForEach(later => _batches.Remove(later));
        if (_executed >= seq)
        {
            State.RollbackTo(new SeqNum(_executed = seq - 1));
        }
        if (moved is not null)
        {
            Append(seq, moved);
        }
    }

    private void Repeat() => Repeat(NextSeq - 1 - _random.Below(6));

    private void MakeStable()
    {
        _stable = Math.Max(_stable, _executed - _random.Below(4));
        State.DiscardBefore(new SeqNum(_stable));
    }

    private void ContinueSave()
    {
        try
        {
            _saveStep = _saveStep switch
            {
                0 => BeginSave(),
                1 => File.TryWrite(2) ? 2 : 1,
                2 => RunSave(),
                _ => File.TryEndSave(200) ? EndSave() : 3,
            };
        }
        catch (IOException e) when (DurableFile.IsDiskFull((IOException)e.GetBaseException()) && !File.IsSaving)
        {
            Log.Abandon();
            _saveStep = 0;
        }
    }

    private int BeginSave()
    {
        _images[_saving = _stable] = State.CheckpointDigest(new SeqNum(_stable));
        File.BeginWriting(new SeqNum(_stable));
        _isRotating = _votes!.MayBegin && _random.PerMille(300) && machine.Files.FreeBytes is null;
        if (_isRotating)
        {
            Log.Begin();
            new VoteWriter(Log).Mark(VoteRecordKind.Base, new SeqNum(_stable), default, default);
            _history.Where(entry => entry.Seq > _stable).ToList().ForEach(Write);
            Log.KeepBoth();
        }
        return 1;
    }

    private int RunSave()
    {
        File.RunSave();
        return 3;
    }

    private int EndSave()
    {
        _images.Keys.Where(seq => seq < _saving).ToList().ForEach(seq => _images.Remove(seq));
        if (_isRotating)
        {
            Log.Switch();
        }
        return 0;
    }

    private void Append(long seq, byte[] request)
    {
        _history.Add(new Entry(++_lastId, seq, request));
        Write(_history[^1]);
        _appendedId = _lastId;
        if (request.Length > 0)
        {
            _batches[seq] = request;
        }
    }

    /// <summary>A record's view is its id.</summary>
    private void Write(Entry entry)
    {
        if (entry.Request.Length == 0)
        {
            new VoteWriter(Log).Mark(VoteRecordKind.Prepared, new SeqNum(entry.Seq), new View(entry.Id), default);
            return;
        }
        new VoteWriter(Log).Batch(VoteRecordKind.PrePrepared, new View(entry.Id),
            new OldBatch(new SeqNum(entry.Seq), default, [1, 2, 3], [entry.Request, new byte[Request.HeaderBytes]]));
    }

    private void Open(bool recovers)
    {
        SimProcess process = _process;
        BulkReplay? replay = null;
        BulkReplay OpenLog() => replay ??= new(_votes = VoteLogFile.Open(process, SimulatedMachine.Directory));
        _file = StateFile.Open(process, SimulatedMachine.Directory, Pages * PageBytes,
            new StateFileOptions(ComputesDigests: recovers) { LoggedPages = image => OpenLog().PagesAbove(image) });
        OpenLog();
        _log = new BulkLog(process, SimulatedMachine.Directory, new BulkOptions(MinBlocks: 1, RegionPages: 16), _votes!,
            replay!, _file, action => process.Later(1, action));
        _executed = _stable = File.SavedCheckpoint.Value;
        _saveStep = 0;
        _syncs.Clear();
        _batches.Clear();
    }

    private void Replay()
    {
        CheckImage();
        Assert.False(HasLostRecords);
        List<Entry> expected = [.. _history.Where(entry => entry.Seq > _stable)];
        int count = 0;
        Log.Read(bytes =>
        {
            Assert.True(VoteRecord.TryParse(bytes, out VoteRecord record));
            if (record.Seq.Value > _stable)
            {
                Entry entry = expected[count++];
                Assert.Equal(entry.Id, record.View.Value);
                byte[] parts = entry.Request.Length == 0 ? [] : [3, 0, 0, 0, 1, 2, 3,
                    .. BitConverter.GetBytes(entry.Request.Length), .. entry.Request,
                    Request.HeaderBytes, 0, 0, 0, .. new byte[Request.HeaderBytes]];
                Assert.True(record.Parts.SequenceEqual(parts));
            }
        });
        Assert.DoesNotContain(expected[count..], lost => lost.Id <= _appendedId);
        if (count < expected.Count - 1)
        {
            LostTails++;
        }
        Assert.True(count >= expected.Count - 1 || MayHaveLostItsEnd);
        (_history, _appendedId) = (expected[..count], _lastId);
        foreach (Entry entry in _history.Where(entry => entry.Request.Length > 0))
        {
            _batches.Keys.Where(later => later > entry.Seq).ToList().ForEach(later => _batches.Remove(later));
            _batches[entry.Seq] = entry.Request;
        }
        _votes!.Adopt();
        Sync();
    }

    private void CheckImage()
    {
        Assert.True(State.IsTrusted, File.StatusText);
        SeqNum saved = File.SavedCheckpoint;
        Assert.Equal(_images[saved.Value], State.CheckpointDigest(saved));
        _images.Keys.Where(seq => seq != saved.Value).ToList().ForEach(seq => _images.Remove(seq));
        Assert.True(State.Compare(0, Pages));
        for (int page = 0; page < Pages; page++)
        {
            // Reading a stray would clear it now, and not when a replica does.
            Digest digest = State.NodeDigestAt(saved, State.Levels - 1, page);
            Assert.Equal(digest, State.IsCleared(page) ? default
                : PartitionTree.PageDigest(State.Read(page * PageBytes, PageBytes)));
        }
    }
}

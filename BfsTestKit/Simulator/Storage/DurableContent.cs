using BfsCore;
using BfsCore.Hosting.Storage;
using BfsCore.Replication;

namespace BfsSim.Storage;

/// <summary>
/// The content of a replica's files if every unsynced change is lost. Each record is read once, so that checkers can
/// query at every step.
/// </summary>
internal sealed class DurableContent(SimFileSystem disk)
{
    private Generation[] _parts = [new(0), new(0)];
    private Generation _log = new(0);
    private SeqNum _checkpoint;
    private (long Syncs, long Losses) _readAt;

    /// <summary>The checkpoint that the image holds; zero for none.</summary>
    public SeqNum Checkpoint => Refreshed()._checkpoint;

    /// <summary>Whether the log marks the replica as blank, with no later vote.</summary>
    public bool IsBlank => Refreshed()._log.IsBlank;

    /// <summary>Whether the log has the batch with its requests.</summary>
    public bool HasBatch(SeqNum seq, Digest batch) => Refreshed()._log.Batches.Contains((seq, batch));

    /// <summary>The batch that the log records as committed at a number.</summary>
    public Digest? Committed(SeqNum seq) =>
        Refreshed()._log.Committed.TryGetValue(seq, out Digest batch) ? batch : null;

    private DurableContent Refreshed()
    {
        if (_readAt == (disk.Syncs, disk.Losses))
        {
            return this;
        }
        if (_readAt.Losses != disk.Losses)
        {
            _parts = [new(0), new(0)];
        }
        _readAt = (disk.Syncs, disk.Losses);
        Span<byte> meta = stackalloc byte[StateMeta.MaxBytes];
        int read = disk.FindDurable("state.meta")?.ReadDurable(0, meta) ?? 0;
        _checkpoint = StateMeta.Decode(meta[..read]) is { IsPartial: false } whole ? whole.Checkpoint : default;
        _log = new Generation(0);
        for (int i = 0; i < _parts.Length; i++)
        {
            if (disk.FindDurable($"votes.{i}") is not { } file)
            {
                continue;
            }
            using var content = new DurableFile(file);
            VoteLogHeader header = VoteLogHeader.Read(content);
            if (_parts[i].Number != header.Generation)
            {
                _parts[i] = new Generation(header.Generation);
            }
            Generation part = _parts[i];
            var files = new BulkFiles(((IStorageFile)content).ReadExactly, Reader(Spool.Name), Reader("state.image"));
            if (part.Number > _log.Number && part.ReadOn(content, files, Recovered()) >= header.InitialEnd)
            {
                _log = part;
            }
        }
        return this;
    }

    /// <summary>The checkpoint that a start would find: a complete journal counts.</summary>
    private Lazy<SeqNum> Recovered() => new(() =>
    {
        SimFile? journal = disk.FindDurable("state.journal");
        StateJournal? found = StateJournal.Read(journal?.Length ?? 0, Reader("state.journal"), Reader("state.image"));
        return SeqNum.Max(_checkpoint, found?.Target.Checkpoint ?? default);
    });

    private Action<long, Span<byte>> Reader(string name) =>
        (offset, bytes) => bytes[(disk.FindDurable(name)?.ReadDurable(offset, bytes) ?? 0)..].Clear();

    private sealed class Generation(ulong number)
    {
        private readonly BulkIndex _bulk = new();

        /// <summary>Records from a stub on whose payload is not durable; a start would cut the log there.</summary>
        private readonly Queue<(long Offset, byte[] Record)> _waiting = new();
        private VoteLogPosition _position = VoteLogPosition.First(number);

        public ulong Number => number;

        public bool IsBlank { get; private set; } = number == 0;

        public HashSet<(SeqNum, Digest)> Batches { get; } = [];

        public Dictionary<SeqNum, Digest> Committed { get; } = [];

        /// <returns>Where the records end.</returns>
        public long ReadOn(IStorageFile file, BulkFiles files, Lazy<SeqNum> checkpoint)
        {
            var reader = new VoteLogReader(file, _position, file.Length);
            while (reader.MoveNext())
            {
                _bulk.Add(reader.CurrentOffset, reader.Current);
                if (_waiting.Count > 0 || !TryTake(reader.CurrentOffset, reader.Current, files, checkpoint))
                {
                    _waiting.Enqueue((reader.CurrentOffset, reader.Current.ToArray()));
                }
            }
            while (_waiting.TryPeek(out (long Offset, byte[] Record) next)
                && TryTake(next.Offset, next.Record, files, checkpoint))
            {
                _waiting.Dequeue();
            }
            _position = reader.Position;
            return _position.Offset;
        }

        private bool TryTake(long offset, ReadOnlySpan<byte> bytes, BulkFiles files, Lazy<SeqNum> checkpoint)
        {
            if (_bulk.IsVoid(offset))
            {
                return true;
            }
            if (BulkStub.TryParse(bytes, out BulkStub stub))
            {
                if (_bulk.Load(stub, files) is null && stub.Seq > checkpoint.Value)
                {
                    return _bulk.Cuts.Any(cut => cut.Contains(offset));
                }
                bytes = bytes[BulkStub.HeaderBytes..];
            }
            if (VoteRecord.TryParse(bytes, out VoteRecord record))
            {
                Take(record);
            }
            return true;
        }

        private void Take(in VoteRecord record)
        {
            SeqNum seq = record.Seq;
            switch (record.Kind)
            {
                case VoteRecordKind.PrePrepared or VoteRecordKind.OldBatch:
                    Batches.Add((seq, record.Digest));
                    break;
                case VoteRecordKind.Committed or VoteRecordKind.Retained:
                    Committed[seq] = record.Digest;
                    // A null batch has no requests.
                    if (record.Digest.IsZero)
                    {
                        Batches.Add((seq, default));
                    }
                    break;
                case VoteRecordKind.Undone:
                    Committed.Keys.Where(other => other > seq).ToList().ForEach(other => Committed.Remove(other));
                    break;
                case VoteRecordKind.Blank or VoteRecordKind.Voting or VoteRecordKind.ColdRestart:
                    IsBlank = record.Kind == VoteRecordKind.Blank;
                    break;
            }
        }
    }

    private sealed class DurableFile(SimFile file) : IStorageFile
    {
        public long Length => file.Length;

        public int ReadSome(long offset, Span<byte> bytes) => file.ReadDurable(offset, bytes);

        public void Resize(long bytes) => throw new NotSupportedException();

        public void Reserve(long bytes) => throw new NotSupportedException();

        public void Write(long offset, ReadOnlySpan<byte> bytes) => throw new NotSupportedException();

        public void Sync() => throw new NotSupportedException();

        public void Dispose()
        {
        }
    }
}

using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Storage;
using BfsCore.Storage.Image;
using BfsCore.Storage.Log;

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
            using var content = new SimFileView(file, isDurable: true);
            VoteLogHeader header = VoteLogHeader.Read(content);
            if (_parts[i].Number != header.Generation)
            {
                _parts[i] = new Generation(header.Generation);
            }
            Generation part = _parts[i];
            if (part.Number > _log.Number && part.ReadOn(content) >= header.InitialEnd)
            {
                _log = part;
            }
        }
        return this;
    }

    private sealed class Generation(ulong number)
    {
        private VoteLogPosition _position = VoteLogPosition.First(number);

        public ulong Number => number;

        public bool IsBlank { get; private set; } = number == 0;

        public HashSet<(SeqNum, Digest)> Batches { get; } = [];

        public Dictionary<SeqNum, Digest> Committed { get; } = [];

        /// <returns>Where the records end.</returns>
        public long ReadOn(IStorageFile file)
        {
            var reader = new VoteLogReader(file, _position, file.Length);
            while (reader.MoveNext())
            {
                if (VoteRecord.TryParse(reader.Current, out VoteRecord record))
                {
                    Take(record);
                }
            }
            _position = reader.Position;
            return _position.Offset;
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
}

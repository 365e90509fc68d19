using BfsCore.Replication;
using BfsCore.State;

namespace BfsCore.Hosting.Storage;

/// <summary>Each fills a span from an offset of a file, or throws <see cref="IOException"/>.</summary>
internal sealed record BulkFiles(
    Action<long, Span<byte>> Log, Action<long, Span<byte>> Spool, Action<long, Span<byte>> Image);

/// <summary>A payload that was read and verified.</summary>
/// <param name="IsFromSpool">It is nowhere else.</param>
internal sealed record Payload(byte[] Bytes, Digest[] Blocks, bool IsFromSpool);

/// <summary>
/// What one generation of the vote log says about bulk data: its stubs, where their payloads are, and its cuts. Offsets
/// are those of a record's content in the file.
/// </summary>
internal sealed class BulkIndex
{
    private readonly List<(long Offset, BulkStub Stub)> _stubs = [];
    private readonly List<BulkCut> _cuts = [];
    private readonly Dictionary<long, List<Move>> _moves = [];

    /// <param name="Offset">Of the blocks that the record contains.</param>
    private readonly record struct Move(BlockRun[] Runs, long Offset);

    public IReadOnlyList<(long Offset, BulkStub Stub)> Stubs => _stubs;

    public IReadOnlyList<BulkCut> Cuts => _cuts;

    public long LastSerial { get; private set; }

    /// <summary>A start has cut the log for damage, and ended before the engine had logged the consequence.</summary>
    public bool HasUnhandledDamage { get; private set; }

    /// <summary>A move or a cut.</summary>
    public static bool IsHiddenFromEngine(ReadOnlySpan<byte> record) =>
        record[0] is (byte)BulkRecordKind.Move or (byte)BulkRecordKind.Cut;

    /// <summary>Takes the next record.</summary>
    public void Add(long offset, ReadOnlySpan<byte> record)
    {
        if (BulkStub.TryParse(record, out BulkStub stub))
        {
            _stubs.Add((offset, stub));
            LastSerial = Math.Max(LastSerial, stub.Serial);
        }
        else if (BulkMove.TryParse(record, out long serial, out BlockRun[] runs))
        {
            _moves.TryAdd(serial, []);
            _moves[serial].Add(new Move(runs, offset + BulkMove.BlocksOffset(runs.Length)));
            LastSerial = Math.Max(LastSerial, serial);
        }
        else if (BulkCut.TryParse(record, out BulkCut cut))
        {
            _cuts.Add(cut);
            HasUnhandledDamage |= cut.IsDamage;
        }
        else if (record[0] == (byte)VoteRecordKind.NonVoting)
        {
            HasUnhandledDamage = false;
        }
    }

    /// <summary>Whether a cut has made a record void for good.</summary>
    public bool IsVoid(long offset) => _cuts.Exists(cut => !cut.IsTentative && cut.Contains(offset));

    /// <summary>The stubs that a replay from a checkpoint needs.</summary>
    public IEnumerable<(long Offset, BulkStub Stub)> Above(SeqNum checkpoint) =>
        _stubs.Where(at => at.Stub.Seq > checkpoint && !IsVoid(at.Offset));

    /// <summary>The pages of the image that a replay from a checkpoint reads.</summary>
    public IEnumerable<long> PagesAbove(SeqNum checkpoint) =>
        Above(checkpoint).SelectMany(at => PagesOf(at.Stub)).Where(page => page >= 0);

    /// <summary>The last place of each block, as in <see cref="BlockRun"/>; none if the payload never moved.</summary>
    public long[] PagesOf(in BulkStub stub) => Locate(stub).Pages;

    /// <returns>Null if the payload is in none of its places.</returns>
    public Payload? Load(in BulkStub stub, BulkFiles files)
    {
        var payload = new Payload(new byte[stub.PayloadBytes], new Digest[stub.Blocks], IsFromSpool: false);
        (long[] pages, long[] logged) = Locate(stub);
        long slot = Spool.OffsetOf(stub.Slot);
        if (pages.Length > 0 && IsRead(stub, payload, () => Read(pages, logged, files, payload.Bytes)))
        {
            return payload;
        }
        return slot >= 0 && IsRead(stub, payload, () => files.Spool(slot, payload.Bytes))
            ? payload with { IsFromSpool = true } : null;
    }

    private static bool IsRead(in BulkStub stub, Payload payload, Action read)
    {
        try
        {
            read();
        }
        catch (IOException)
        {
            return false;
        }
        PageDigests.Of(payload.Bytes, payload.Blocks);
        return BulkStub.ContentOf(payload.Blocks) == stub.Content;
    }

    /// <param name="bytes">Zeros.</param>
    private static void Read(long[] pages, long[] logged, BulkFiles files, Span<byte> bytes)
    {
        foreach (BlockRun run in BlockRun.Of(pages))
        {
            if (run.Page >= 0)
            {
                files.Image(run.Page * PagedState.PageBytes, bytes.Slice(run.Offset, run.Bytes));
            }
            for (int block = run.First; run.Page == BlockRun.InLog && block < run.First + run.Count; block++)
            {
                files.Log(logged[block], bytes.Slice(block * PagedState.PageBytes, PagedState.PageBytes));
            }
        }
    }

    /// <returns>Also the offset of each block that is in the log.</returns>
    private (long[] Pages, long[] Logged) Locate(in BulkStub stub)
    {
        if (!_moves.TryGetValue(stub.Serial, out List<Move>? moves))
        {
            return ([], []);
        }
        long[] pages = new long[stub.Blocks], logged = new long[stub.Blocks];
        Array.Fill(pages, BlockRun.Zeros);
        foreach (Move move in moves)
        {
            long offset = move.Offset;
            foreach (BlockRun run in move.Runs)
            {
                for (int i = 0; i < run.Count && run.First + i < pages.Length; i++)
                {
                    pages[run.First + i] = run.Page < 0 ? run.Page : run.Page + i;
                    logged[run.First + i] = offset + (i * PagedState.PageBytes);
                }
                if (run.Page == BlockRun.InLog)
                {
                    offset += run.Bytes;
                }
            }
        }
        return (pages, logged);
    }
}

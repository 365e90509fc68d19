using BfsCore.Engine.Core;
using BfsCore.State;

namespace BfsCore.Storage.Migrations;

/// <summary>Each fills a span from an offset of a file, or throws <see cref="IOException"/>.</summary>
internal sealed record BulkFiles(
    Action<long, Span<byte>> Log, Action<long, Span<byte>> Spool, Action<long, Span<byte>> Image);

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
        }
        else if (BulkMove.TryParse(record, out long serial, out BlockRun[] runs))
        {
            _moves.TryAdd(serial, []);
            _moves[serial].Add(new Move(runs, offset + BulkMove.BlocksOffset(runs.Length)));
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

    /// <summary>Whether a start has cut a record off because it lacked the log's image.</summary>
    public bool LackedImageAt(long offset) => _cuts.Exists(cut => cut.IsTentative && cut.Contains(offset));

    /// <summary>The stubs that a replay from a checkpoint needs.</summary>
    public IEnumerable<(long Offset, BulkStub Stub)> Above(SeqNum checkpoint) =>
        _stubs.Where(at => at.Stub.Seq > checkpoint && !IsVoid(at.Offset));

    /// <summary>The pages of the image that a replay from a checkpoint reads.</summary>
    public IEnumerable<long> PagesAbove(SeqNum checkpoint) => Above(checkpoint).SelectMany(at => PagesOf(at.Stub));

    /// <summary>The pages of the image that hold blocks of a payload.</summary>
    public IEnumerable<long> PagesOf(in BulkStub stub) => Locate(stub).Pages.Where(page => page >= 0);

    /// <returns>The verified payload; null if it is in none of its places.</returns>
    public byte[]? Load(BulkStub stub, BulkFiles files)
    {
        var payload = new byte[stub.PayloadBytes];
        (long[] pages, long[] logged) = Locate(stub);
        if (pages.Length > 0 && IsRead(stub, payload, () => Read(pages, logged, files, payload)))
        {
            return payload;
        }
        return stub.Slot >= 0 && IsRead(stub, payload, () => files.Spool(stub.SpoolOffset, payload)) ? payload : null;
    }

    private static bool IsRead(in BulkStub stub, byte[] payload, Action read)
    {
        try
        {
            read();
        }
        catch (IOException)
        {
            return false;
        }
        var blocks = new Digest[stub.Blocks];
        PageDigests.Of(payload, blocks);
        return BulkStub.ContentOf(blocks) == stub.Content;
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

    /// <returns>
    /// The last place of each block, as in <see cref="BlockRun"/>, and the offset of each that is in the log. Empty if
    /// the payload never moved.
    /// </returns>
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

namespace BfsSim.Mutants;

/// <summary>What keeps attached chunks on enough disks, and their readers from wrong data.</summary>
internal static class ChunkMutants
{
    private const string Storing = "chunks.md, Storing", Dropping = "chunks.md, Dropping";
    private const string Reading = "chunks.md, Reading", Order = "chunks.md, The order of writes";
    private const string WriteOrder = "BfsClient/Mount/WriteBack/WriteOrder.cs";
    private const string PrefixTest =
        "WriteOrderTests.A_file_is_a_prefix_of_itself_in_whatever_order_its_operations_arrive";
    private const string Table = "BfsDrive/Chunks/IChunkTable.cs", Rule = "Math.Max(reservedNanos, FreedNanos)";
    private const string RuleTest = "ChunkDroppingTests.A_fragment_waits_for_its_reservation_and_for_the_last_release";

    public static Mutant[] All { get; } =
    [
        new("chunk-sync", "a receipt is sent only for a synced fragment", Storing,
            Store("FragmentWriter"), "files.Sync(group.Select(one => one.Chunk));", "")
        {
            Test = "ChunkStoringTests.A_receipt_is_sent_only_for_a_fragment_that_survives_a_power_failure",
        },
        new("chunk-quorum", "a chunk is attached only with n - f receipts (one fewer suffices)", Storing,
            Drive("Client/ChunkClient"), "config.N - config.F", "config.N - config.F - 1")
        {
            Test = "ChunkStoringTests.An_upload_fails_without_receipts_from_all_but_f_replicas",
        },
        new("chunk-verified-store", "a replica stores only a fragment that has its digest", Storing,
            Store("FragmentWriter"), "FragmentCoding.Hash(fragment) != fragment.DigestOf(own)",
            "FragmentCoding.Hash(fragment).IsZero && own >= 0")
        {
            Test = "ChunkStoringTests.Chunks_are_stored_and_read_beside_a_liar",
        },
        new("chunk-drop-reserved", "a fragment stays until a saved checkpoint is later than its reservation", Dropping,
            Table, Rule, "FreedNanos")
        {
            Test = RuleTest,
        },
        new("chunk-drop-freed", "a fragment stays until a saved checkpoint has its removal", Dropping,
            Table, Rule, "reservedNanos")
        {
            Test = RuleTest,
        },
        new("chunk-verified-read", "a reader checks the blocks of a fragment against the chunk's digest", Reading,
            Drive("Fragments/FragmentCoding"), ".StartsWith(MemoryMarshal.AsBytes(digests));", ".Length >= 0;")
        {
            Test = "ChunkRepairTests.A_reader_has_a_replica_repair_a_flipped_bit_in_its_label_blocks_or_page_digests",
        },
        new("write-order-sent", "a write is sent after the earlier ones that extend its file", Order, WriteOrder,
            "if (turn.Follows(earlier) && !suffices)", "if (turn.Follows(earlier) && !suffices && turn.Appends)")
        {
            Test = "WriteOrderTests.An_encrypted_file_is_a_prefix_of_itself_too",
        },
        new("write-order-size", "a write names the size that the earlier ones leave", Order, WriteOrder,
            "write.MinSizeBytes = SizeBefore(turn);", "write.MinSizeBytes = Math.Min(SizeBefore(turn), 1);")
        {
            Test = PrefixTest,
        },
        new("write-order-gap", "no write follows a failed one before a program knows of that", Order, WriteOrder,
            "_gap = (turn, error);", "_gap = (turn, Errno.Ok);")
        {
            Test = PrefixTest,
        },
    ];

    private static string Drive(string component) => $"BfsDrive/Chunks/{component}.cs";

    private static string Store(string component) => $"BfsReplica/ChunkStore/{component}.cs";
}

using BfsClient.Mount.Rpc;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>
/// Write, WriteParts for several ranges of a file, the Attach of a chunk with the bundle's data, or WriteBlocks with
/// the encrypted blocks that the bundle patches.
/// </summary>
internal sealed class WriteMutation(WriteBundle bundle, ChunkAttachment? chunk = null, BlockUpdate? blocks = null)
    : Mutation(OpOf(bundle, chunk), bundle.File.Opener, bundle.File.Handle)
{
    public WriteBundle Bundle => bundle;

    public BlockUpdate? Blocks => blocks;

    /// <summary>The replicas refuse it if the file is shorter.</summary>
    public ulong MinSizeBytes { get; set; }

    public override FileHandle ConflictFile => bundle.File.ConflictFile;

    public override bool IsBulk => bundle.IsBulk;

    protected override int ArgumentBytes =>
        sizeof(ulong) + (chunk is null ? blocks?.ArgumentBytes ?? bundle.ArgumentBytes : ChunkAttachment.WireBytes);

    /// <summary>A single piece is encoded in place, without another copy of its data.</summary>
    public override ReadOnlyMemory<byte> Encode(OpBuffer buffer) =>
        chunk is null ? blocks?.Encode(this) ?? bundle.Encode(this) : base.Encode(buffer);

    protected override void WriteArguments(ref WireWriter writer)
    {
        if (chunk is { } stored)
        {
            byte flags = (byte)(bundle.Pieces[0].Flags & WriteQueue.KeepSetIdFlag);
            (stored with { Offset = bundle.Pieces[0].Offset, Flags = flags, MinSizeBytes = MinSizeBytes })
                .Write(ref writer);
        }
        else if (blocks is not null)
        {
            blocks.WriteArguments(ref writer);
        }
        else
        {
            BfsAssert.That(!bundle.HasPatches);
            bundle.WriteArguments(ref writer, MinSizeBytes);
        }
    }

    protected override void ReadConflict(WireReader body) => blocks?.ReadConflict(body);

    private static FileOp OpOf(WriteBundle bundle, ChunkAttachment? chunk) => bundle switch
    {
        _ when chunk is not null => FileOp.Attach,
        { HasPatches: true } => FileOp.WriteBlocks,
        { IsOneRange: true } => FileOp.Write,
        _ => FileOp.WriteParts,
    };
}

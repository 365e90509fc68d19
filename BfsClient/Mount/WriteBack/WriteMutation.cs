using BfsClient.Mount.Rpc;
using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>Write, or WriteParts for several ranges of a file.</summary>
internal sealed class WriteMutation(WriteBundle bundle)
    : Mutation(bundle.IsOneRange ? FileOp.Write : FileOp.WriteParts, bundle.File.Opener, bundle.File.Handle)
{
    public WriteBundle Bundle => bundle;

    public override bool IsBulk => bundle.IsBulk;

    protected override int ArgumentBytes => bundle.ArgumentBytes;

    /// <summary>A single piece is encoded in place, without another copy of its data.</summary>
    public override ReadOnlyMemory<byte> Encode(OpBuffer buffer) => bundle.Encode(this);

    protected override void WriteArguments(ref WireWriter writer) => bundle.WriteArguments(ref writer);
}

using BfsDrive.Protocol;

namespace BfsClient.Mount.Rpc;

/// <summary>A pooled buffer for one small operation and its result.</summary>
internal sealed class OpBuffer
{
    /// <summary>
    /// Fits credentials, three handles, two names, a link target and the files in use; or 1024 locks.
    /// </summary>
    private const int OperationBytes = 20 * 1024;

    /// <summary>The longest small result is the block that comes with ECHANGED.</summary>
    private const int BodyBytes = EncryptedBlocks.StoredBytes + 64;

    private readonly byte[] _data = GC.AllocateUninitializedArray<byte>(OperationBytes + BodyBytes);
    private int _operationBytes;

    /// <summary>The file that the operation names.</summary>
    public FileHandle File { get; private set; }

    public FileOp Op { get; private set; }

    /// <summary>Where the operation is encoded.</summary>
    public Span<byte> Request => _data.AsSpan(0, OperationBytes);

    public ReadOnlyMemory<byte> Operation => _data.AsMemory(0, _operationBytes);

    /// <summary>Receives the result's body.</summary>
    public Memory<byte> Body => _data.AsMemory(OperationBytes);

    /// <summary>Writes the operation's header; the caller adds the arguments.</summary>
    public WireWriter Begin(FileOp op, in Credentials cred)
    {
        (Op, File) = (op, default);
        WireWriter writer = new(Request);
        cred.Write(ref writer, op);
        return writer;
    }

    /// <summary>Writes the header and the handle of an operation on a file.</summary>
    public WireWriter Begin(FileOp op, in Credentials cred, FileHandle file)
    {
        WireWriter writer = Begin(op, cred);
        File = file;
        writer.Handle(file);
        return writer;
    }

    /// <summary>Ends the encoding.</summary>
    public OpBuffer Written(in WireWriter writer)
    {
        _operationBytes = writer.Length;
        return this;
    }

    public WireReader Result(InvokeResult result) => new(_data.AsSpan(OperationBytes, result.BodyBytes));
}

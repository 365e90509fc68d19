using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>SEEK_DATA and SEEK_HOLE.</summary>
internal sealed class SeekOperations(OrderedRpc rpc, WriteBuffer writes, AttributeOperations attributes)
{
    /// <summary>
    /// Reports no holes while another program may have the file mapped for writing, because the kernel does not tell us
    /// which pages are dirty.
    /// </summary>
    public ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call) =>
        file.Inode.MappableCount > (file.IsMappable ? 1 : 0)
            ? SeekWithoutHolesAsync(file, offset, target) : SeekAtReplicasAsync(file, offset, target, call);

    public async ValueTask<Outcome<ulong>> SeekAtReplicasAsync(OpenFile file, ulong offset, SeekTarget target,
        CallToken? call)
    {
        await writes.FlushAsync(file.Inode);
        while (true)
        {
            OpBuffer buffer = rpc.Rent();
            WireWriter writer = buffer.Begin(FileOp.Seek, file.Opener, file.Handle);
            writer.U64(offset);
            writer.U8((byte)target);
            byte[] body = new byte[sizeof(ulong) + 1];
            InvokeResult result = await rpc.ReadAsync(buffer.Written(writer), body, call);
            WireReader reader = new(body.AsSpan(0, result.BodyBytes));
            if (result.Status == Errno.Ok)
            {
                offset = reader.U64();
            }
            bool isFound = reader.U8() != 0;
            bool isWellFormed = reader.Ok;
            if (result.Status != Errno.Ok || !isWellFormed)
            {
                return result.Status != Errno.Ok ? result.Status : Errno.EIO;
            }
            if (isFound)
            {
                return offset;
            }
        }
    }

    private async ValueTask<Outcome<ulong>> SeekWithoutHolesAsync(OpenFile file, ulong offset, SeekTarget target)
    {
        Outcome<FileAttributes> current = await attributes.GetAsync(file.Opener, file.Handle, call: null);
        if (current.Failed || offset >= current.Value.SizeBytes)
        {
            return current.Failed ? current.Error : Errno.ENXIO;
        }
        return target == SeekTarget.Data ? offset : current.Value.SizeBytes;
    }
}

using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

// Where files have data, and where holes.
public sealed partial class RemoteFileSystem
{
    /// <summary>Replicas that do not know the operation yet are asked again after so long.</summary>
    private const long UnknownMicros = 10_000_000;

    private long _seekFromMicros = long.MinValue;

    public ValueTask<Outcome<ulong>> SeekAsync(OpenFile file, ulong offset, SeekTarget target, CallToken? call) =>
        // Another program may have mapped the file to write to it. The kernel does not say what it has changed in that
        // way, also where there was a hole.
        file.Inode.MappableCount > (file.IsMappable ? 1 : 0)
            ? SeekInDataAsync(file, offset, target) : SeekAtReplicasAsync(file, offset, target, call);

    private async ValueTask<Outcome<ulong>> SeekAtReplicasAsync(OpenFile file, ulong offset, SeekTarget target,
        CallToken? call)
    {
        if (_nowMicros() < _seekFromMicros)
        {
            return await SeekInDataAsync(file, offset, target);
        }
        await _writes.FlushAsync(file.Inode);
        while (true)
        {
            OpBuffer buffer = _drive.Rent();
            WireWriter writer = buffer.Begin(FileOp.Seek, file.Opener, file.Handle);
            writer.U64(offset);
            writer.U8((byte)target);
            byte[] body = new byte[sizeof(ulong) + 1];
            InvokeResult result = await _drive.AskAsync(buffer.Written(writer), body, call);
            WireReader reader = new(body.AsSpan(0, result.BodyBytes));
            offset = result.Status == Errno.Ok ? reader.U64() : offset;
            bool isFound = reader.U8() != 0;
            bool isWhole = reader.Ok;
            if (result.Status == Errno.ENOSYS)
            {
                _seekFromMicros = _nowMicros() + UnknownMicros;
                return await SeekInDataAsync(file, offset, target);
            }
            if (result.Status != Errno.Ok || !isWhole)
            {
                return result.Status != Errno.Ok ? result.Status : Errno.EIO;
            }
            if (isFound)
            {
                return offset;
            }
        }
    }

    /// <summary>All of the file counts as data.</summary>
    private async ValueTask<Outcome<ulong>> SeekInDataAsync(OpenFile file, ulong offset, SeekTarget target)
    {
        Outcome<FileAttributes> attributes = await GetAttrAsync(file.Opener, file.Handle, call: null);
        return attributes.Failed ? attributes.Error
            : offset >= attributes.Value.SizeBytes ? Errno.ENXIO
            : target == SeekTarget.Data ? offset : attributes.Value.SizeBytes;
    }
}

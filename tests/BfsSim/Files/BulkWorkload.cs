using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Model;
using BfsCore.State;
using BfsDrive.Protocol;

namespace BfsSim.Nodes;

/// <summary>Bulk writes to a few files: new data, overwrites and appends, mostly of whole blocks.</summary>
/// <param name="files">Shared by all clients, so that a faulty one hits the others' files.</param>
internal sealed class BulkWorkload(SimRandom random, List<FileHandle> files) : IWorkload
{
    private const int Page = PagedState.PageBytes, MinBlocks = (Limits.MaxOperationBytes / Page) + 1;
    private static readonly Credentials s_root = new(0, 0, []);

    public int Remaining { get; set; } = 12;

    public (byte[] Operation, bool ReadOnly) Next()
    {
        Remaining--;
        byte[] buffer = new byte[BulkLimits.MaxOperationBytes];
        var writer = new WireWriter(buffer);
        if (files.Count == 0 || random.PerMille(80))
        {
            Create(ref writer);
        }
        else if (random.PerMille(100))
        {
            Truncate(ref writer);
        }
        else
        {
            Write(ref writer);
        }
        return (buffer[..writer.Length], false);
    }

    public void Completed(byte[] operation, ReadOnlySpan<byte> result)
    {
        var reader = new WireReader(result);
        var status = (Errno)reader.I32();
        if (status == Errno.Ok && (FileOp)BitConverter.ToUInt16(operation) == FileOp.Create)
        {
            reader.U8();
            files.Add(reader.Attributes().Handle);
        }
        else if (status == Errno.ESTALE)
        {
            files.Remove(new WireReader(operation.AsSpan(s_root.EncodedBytes)).Handle());
        }
    }

    private void Create(ref WireWriter writer)
    {
        s_root.Write(ref writer, FileOp.Create);
        writer.Handle(FileHandle.Root);
        writer.Name([.. "bulk"u8, (byte)('0' + random.Below(3))]);
        writer.U32(0x81a4);
        writer.U8(0);
    }

    private void Truncate(ref WireWriter writer)
    {
        s_root.Write(ref writer, FileOp.SetAttr);
        writer.Handle(files[random.Below(files.Count)]);
        writer.U32((uint)SetAttrMask.Size);
        // Mode, owner, group, size and two times.
        writer.Reserve((3 * sizeof(uint)) + (3 * sizeof(long)));
    }

    private void Write(ref WireWriter writer)
    {
        int blocks = random.PerMille(120) ? FileLimits.MaxBulkWriteBytes / Page : random.Between(MinBlocks, 48);
        s_root.Write(ref writer, FileOp.Write);
        writer.Handle(files[random.Below(files.Count)]);
        writer.U64((ulong)((random.Below(64) * Page) + (random.PerMille(100) ? random.Below(Page) : 0)));
        writer.U8(random.PerMille(150) ? (byte)1 : (byte)0);
        Span<byte> data = writer.Reserve(blocks * Page);
        random.Fill(data);
        // Zero blocks have no digest, and take no space.
        data.Slice(random.Below(blocks) * Page, random.PerMille(300) ? Page : 0).Clear();
    }
}

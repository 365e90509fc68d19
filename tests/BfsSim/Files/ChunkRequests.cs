using System.Text;
using BfsDrive.Chunks;
using BfsDrive.Protocol;

namespace BfsSim.Services;

/// <summary>Root's operations on chunked files, and their results. The soak uses them too.</summary>
internal static class ChunkRequests
{
    private delegate void Arguments(ref WireWriter writer);

    /// <summary>An operation without any effect.</summary>
    public static byte[] Nothing() => Encode(FileOp.Statfs, (ref WireWriter w) => w.Handle(FileHandle.Root));

    public static byte[] Lookup(FileHandle directory, string name) => Encode(FileOp.Lookup, (ref WireWriter w) =>
    {
        w.Handle(directory);
        w.Name(Encoding.ASCII.GetBytes(name));
    });

    /// <summary>In the root. The file may exist.</summary>
    public static byte[] Create(string name) => Encode(FileOp.Create, (ref WireWriter w) =>
    {
        w.Handle(FileHandle.Root);
        w.Name(Encoding.ASCII.GetBytes(name));
        w.U32(0x81a4);
        w.U8(0);
    });

    public static byte[] Unlink(string name) => Encode(FileOp.Unlink, (ref WireWriter w) =>
    {
        w.Handle(FileHandle.Root);
        w.Name(Encoding.ASCII.GetBytes(name));
        w.U16(0);
    });

    public static byte[] Reserve() => Encode(FileOp.Reserve, (ref WireWriter w) => w.U8(1));

    public static byte[] Attach(FileHandle file, int window, long reservedNanos, ChunkId chunk) =>
        Encode(FileOp.Attach, (ref WireWriter w) =>
        {
            w.Handle(file);
            new ChunkAttachment(StartOf(window), 0, chunk.Slot, reservedNanos, chunk.Bytes, chunk.Digest).Write(ref w);
        });

    public static byte[] Clone(FileHandle target, FileHandle source) => Encode(FileOp.Clone, (ref WireWriter w) =>
    {
        w.Handle(target);
        w.U64(0);
        w.Handle(source);
        w.U64(0);
        w.U32(ChunkWire.MaxCloneBytes);
    });

    public static byte[] Truncate(FileHandle file, ulong size) => Encode(FileOp.SetAttr, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U32((uint)SetAttrMask.Size);
        // Mode, owner and group come before the size, and two times after it.
        w.Reserve(3 * sizeof(uint));
        w.U64(size);
        w.Reserve(2 * sizeof(long));
    });

    public static byte[] Write(FileHandle file, ulong offset, byte[] data) => Encode(FileOp.Write, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64(offset);
        w.U8(0);
        w.Bytes(data);
    });

    public static byte[] Map(FileHandle file) => Encode(FileOp.MapChunks, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64(0);
        w.U8(ChunkWire.MaxMapped);
    });

    public static ulong StartOf(int window) => (ulong)window * ChunkWire.WindowBytes;

    public static Errno StatusOf(byte[] result) => (Errno)BitConverter.ToInt32(result);

    public static FileHandle FoundBy(byte[] result) => BodyOf(result).Attributes().Handle;

    public static FileHandle CreatedBy(byte[] result)
    {
        WireReader body = BodyOf(result);
        body.U8();
        return body.Attributes().Handle;
    }

    public static ChunkReservation ReservedBy(byte[] result)
    {
        WireReader body = BodyOf(result);
        (int dataFragments, long nanos) = (body.U8(), body.I64());
        return new ChunkReservation(body.U32(), dataFragments, nanos);
    }

    public static List<ChunkId> MappedBy(byte[] result)
    {
        WireReader body = BodyOf(result);
        List<ChunkId> chunks = [];
        body.U64();
        while (body.Remaining > 0)
        {
            chunks.Add(ChunkWindow.Read(ref body).Chunk);
        }
        return chunks.FindAll(chunk => chunk.Exists);
    }

    private static WireReader BodyOf(byte[] result) => new(result.AsSpan(sizeof(int)));

    private static byte[] Encode(FileOp op, Arguments arguments)
    {
        byte[] buffer = new byte[1024];
        var writer = new WireWriter(buffer);
        writer.U16((ushort)op);
        // No further groups, and root's user and group.
        writer.Reserve(sizeof(ushort) + (2 * sizeof(uint)));
        arguments(ref writer);
        return buffer[..writer.Length];
    }
}

using System.Security.Cryptography;
using BfsCore;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsReplica.FileService.Storage;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

/// <summary>The operations on chunks, as a mount sends them. No fragment is stored.</summary>
internal static class ChunkCalls
{
    public static Reply Reserve(this TestVolume volume, int count = 1) =>
        volume.Call(FileOp.Reserve, (ref WireWriter w) => w.U8((byte)count));

    /// <summary>The slots in the result of <see cref="Reserve"/>.</summary>
    public static ChunkReservation[] Reservations(this Reply reply)
    {
        Assert.Equal(Errno.Ok, reply.Status);
        long nanos = BitConverter.ToInt64(reply.Body, 1);
        return [.. reply.Body.Skip(1 + sizeof(long)).Chunk(sizeof(uint))
            .Select(slot => new ChunkReservation(BitConverter.ToUInt32(slot), reply.Body[0], nanos))];
    }

    /// <summary>Each reservation gets a digest of its own.</summary>
    public static ChunkAttachment At(this ChunkReservation slot, ulong offset, int bytes) =>
        new(offset, Flags: 0, slot.Slot, slot.Nanos, bytes,
            Digest.Read(SHA256.HashData(TestVolume.Bytes($"{slot}"))));

    public static Reply Attach(this TestVolume volume, FileHandle file, ChunkAttachment attachment) =>
        volume.Call(FileOp.Attach, (ref WireWriter w) =>
        {
            w.Handle(file);
            attachment.Write(ref w);
        });

    /// <summary>Reserves and attaches chunks in consecutive windows.</summary>
    public static void AddChunks(this TestVolume volume, FileHandle file, int windows,
        int bytes = ChunkWire.WindowBytes, long first = 0)
    {
        for (long window = first; window < first + windows; window++)
        {
            ChunkAttachment chunk = volume.Reserve().Reservations()[0].At((ulong)window * ChunkWire.WindowBytes, bytes);
            Assert.Equal(Errno.Ok, volume.Attach(file, chunk).Status);
        }
    }

    public static Reply Clone(this TestVolume volume, FileHandle source, ulong from, FileHandle target, ulong to,
        int length) => volume.Call(FileOp.Clone, (ref WireWriter w) =>
        {
            w.Handle(target);
            w.U64(to);
            w.Handle(source);
            w.U64(from);
            w.U32((uint)length);
        });

    /// <summary>The length in the result of a Copy or a Clone.</summary>
    public static int Copied(this Reply reply)
    {
        Assert.Equal(Errno.Ok, reply.Status);
        return BitConverter.ToInt32(reply.Body, FileAttributes.WireBytes);
    }

    public static Reply MapChunks(this TestVolume volume, FileHandle file, ulong offset, int count = 1) =>
        volume.Call(FileOp.MapChunks, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U64(offset);
            w.U8((byte)count);
        });

    /// <returns>The default beyond the file's end.</returns>
    public static ChunkWindow WindowAt(this TestVolume volume, FileHandle file, ulong offset)
    {
        Reply reply = volume.MapChunks(file, offset);
        Assert.Equal(Errno.Ok, reply.Status);
        var reader = new WireReader(reply.Body.AsSpan(sizeof(ulong)));
        return reader.Remaining == 0 ? default : ChunkWindow.Read(ref reader);
    }

    /// <summary>The tables never shrink.</summary>
    public static uint BlocksOfChunkTables(this Volume volume)
    {
        ref readonly ChunkRoots roots = ref ChunkRoots.Of(volume);
        return roots.LastSlot == 0 ? 0 : 1 + roots.Slots.Blocks + roots.References.Blocks + roots.Rings.Blocks;
    }

    public static Reply ReadMasked(this TestVolume volume, FileHandle file, ulong offset) =>
        volume.Call(FileOp.ReadMasked, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U64(offset);
        });
}

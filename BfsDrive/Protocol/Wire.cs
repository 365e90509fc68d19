using System.Buffers.Binary;
using System.Runtime.InteropServices;
using BfsCore;

namespace BfsDrive.Protocol;

/// <summary>Writes the fields of an operation or a result, little-endian, one after the other.</summary>
internal ref struct WireWriter(Span<byte> buffer)
{
    private readonly Span<byte> _buffer = buffer;

    /// <summary>Bytes written so far.</summary>
    public int Length { get; private set; }

    public readonly int Remaining => _buffer.Length - Length;

    public void U8(byte value) => _buffer[Length++] = value;

    public void U16(ushort value) => BinaryPrimitives.WriteUInt16LittleEndian(Reserve(sizeof(ushort)), value);

    public void U32(uint value) => BinaryPrimitives.WriteUInt32LittleEndian(Reserve(sizeof(uint)), value);

    public void I32(int value) => U32((uint)value);

    public void U64(ulong value) => BinaryPrimitives.WriteUInt64LittleEndian(Reserve(sizeof(ulong)), value);

    public void I64(long value) => U64((ulong)value);

    public void Handle(FileHandle handle)
    {
        U32(handle.Inode);
        U32(handle.Generation);
    }

    public void Bytes(scoped ReadOnlySpan<byte> bytes)
    {
        bytes.CopyTo(_buffer[Length..]);
        Length += bytes.Length;
    }

    /// <summary>A length (u16) and the bytes.</summary>
    public void Name(scoped ReadOnlySpan<byte> name)
    {
        U16((ushort)name.Length);
        Bytes(name);
    }

    public void Attributes(in FileAttributes attributes) =>
        MemoryMarshal.Write(Reserve(FileAttributes.WireBytes), in attributes);

    /// <summary>The same writer back at an earlier length.</summary>
    public readonly WireWriter Truncated(int length) => new(_buffer) { Length = length };

    /// <summary>Reserves <paramref name="count"/> bytes for the caller to fill.</summary>
    public Span<byte> Reserve(int count)
    {
        Span<byte> room = _buffer.Slice(Length, count);
        Length += count;
        return room;
    }
}

/// <summary>
/// Reads fields from hostile bytes: past the end it returns zeros and <see cref="Ok"/> becomes false. Total: never
/// throws.
/// </summary>
internal ref struct WireReader(ReadOnlySpan<byte> buffer)
{
    private ReadOnlySpan<byte> _rest = buffer;

    /// <summary>False once a read has passed the end.</summary>
    public bool Ok { get; private set; } = true;

    public readonly int Remaining => _rest.Length;

    public ReadOnlySpan<byte> Bytes(int count)
    {
        if (count > _rest.Length)
        {
            Ok = false;
            _rest = default;
            return default;
        }
        ReadOnlySpan<byte> taken = _rest[..count];
        _rest = _rest[count..];
        return taken;
    }

    public byte U8()
    {
        ReadOnlySpan<byte> b = Bytes(1);
        return b.Length == 0 ? (byte)0 : b[0];
    }

    public ushort U16()
    {
        ReadOnlySpan<byte> b = Bytes(2);
        return b.Length == 0 ? (ushort)0 : BinaryPrimitives.ReadUInt16LittleEndian(b);
    }

    public uint U32()
    {
        ReadOnlySpan<byte> b = Bytes(4);
        return b.Length == 0 ? 0 : BinaryPrimitives.ReadUInt32LittleEndian(b);
    }

    public int I32() => (int)U32();

    public ulong U64()
    {
        ReadOnlySpan<byte> b = Bytes(8);
        return b.Length == 0 ? 0 : BinaryPrimitives.ReadUInt64LittleEndian(b);
    }

    public long I64() => (long)U64();

    public FileHandle Handle() => new(U32(), U32());

    /// <summary>A length (u16) and the bytes.</summary>
    public ReadOnlySpan<byte> Name() => Bytes(U16());

    public ReadOnlySpan<byte> ToEnd() => Bytes(_rest.Length);

    internal Digest Digest()
    {
        ReadOnlySpan<byte> b = Bytes(BfsCore.Digest.SizeBytes);
        return b.Length == 0 ? default : BfsCore.Digest.Read(b);
    }

    public FileAttributes Attributes()
    {
        ReadOnlySpan<byte> b = Bytes(FileAttributes.WireBytes);
        return b.Length == 0 ? default : MemoryMarshal.Read<FileAttributes>(b);
    }
}

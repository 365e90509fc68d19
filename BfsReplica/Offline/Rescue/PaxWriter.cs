using System.Buffers.Binary;
using System.Formats.Tar;
using System.Globalization;
using System.Text;
using System.Text.Unicode;

namespace BfsReplica.Offline.Rescue;

/// <summary>The fields of one member of an archive.</summary>
/// <param name="Size">The bytes that follow the header.</param>
internal sealed record PaxHeader(TarEntryType Type, byte[] Path, uint Mode, uint Uid, uint Gid, long MtimeNanos,
    long Size = 0)
{
    public byte[] Link { get; init; } = [];
    public (uint Major, uint Minor) Device { get; init; }
    public List<(byte[] Key, byte[] Value)> Records { get; } = [];

    public void Add(string key, string value) => Add(key, Encoding.ASCII.GetBytes(value));

    public void Add(string key, long value) => Add(key, value.ToString(CultureInfo.InvariantCulture));

    public void Add(string key, byte[] value) => Records.Add((Encoding.ASCII.GetBytes(key), value));

    public void AddTime(string key, long nanos) =>
        Add(key, (nanos / 1_000_000_000m).ToString(CultureInfo.InvariantCulture));
}

/// <summary>
/// Writes the POSIX pax format. <see cref="TarWriter"/> takes names and attributes as strings, and so cannot store a
/// name that is not UTF-8, an ACL or a file capability.
/// </summary>
/// <param name="output">Null only counts the bytes.</param>
internal sealed class PaxWriter(IArchiveOutput? output, Action<int> onWritten)
{
    public const int BlockBytes = 512;

    private const int NameBytes = 100;
    private const long MaxShortNumber = (1 << 21) - 1, MaxLongNumber = (1L << 33) - 1;

    private static readonly byte[] s_zeros = new byte[64 * 1024];

    public long WrittenBytes { get; private set; }

    /// <summary>Begins a member; its content follows through <see cref="Write"/>.</summary>
    public void Begin(PaxHeader header)
    {
        if (!Utf8.IsValid(header.Link) || !Utf8.IsValid(header.Path))
        {
            header.Records.Insert(0, ("hdrcharset"u8.ToArray(), "BINARY"u8.ToArray()));
        }
        AddIfLong(header, "path", header.Path);
        AddIfLong(header, "linkpath", header.Link);
        AddIfLarge(header, "uid", header.Uid);
        AddIfLarge(header, "gid", header.Gid);
        header.AddTime("mtime", header.MtimeNanos);
        byte[] records = [.. header.Records.SelectMany(record => Encode(record.Key, record.Value))];
        WriteBlock(new PaxHeader(TarEntryType.ExtendedAttributes, "./PaxHeader"u8.ToArray(), 0b110_000_000, 0, 0, 0,
            records.Length));
        Write(records);
        WriteBlock(header);
    }

    public void Write(ReadOnlySpan<byte> bytes)
    {
        output?.Write(bytes);
        WrittenBytes += bytes.Length;
        onWritten(bytes.Length);
    }

    public void WriteZeros(long count)
    {
        for (; count > 0; count -= s_zeros.Length)
        {
            Write(s_zeros.AsSpan(0, (int)Math.Min(count, s_zeros.Length)));
        }
    }

    public void End()
    {
        Pad();
        WriteZeros(2 * BlockBytes);
    }

    private void Pad() => WriteZeros(-WrittenBytes & (BlockBytes - 1));

    private static void AddIfLong(PaxHeader header, string key, byte[] name)
    {
        if (name.Length > NameBytes || !Ascii.IsValid(name))
        {
            header.Add(key, name);
        }
    }

    private static void AddIfLarge(PaxHeader header, string key, uint value)
    {
        if (value > MaxShortNumber)
        {
            header.Add(key, value);
        }
    }

    /// <summary>"LENGTH KEY=VALUE\n", where the length includes its own digits.</summary>
    private static byte[] Encode(byte[] key, byte[] value)
    {
        static byte[] Digits(int number) => Encoding.ASCII.GetBytes(number.ToString(CultureInfo.InvariantCulture));
        int rest = key.Length + value.Length + 3;
        int length = rest + Digits(rest + Digits(rest).Length).Length;
        return [.. Digits(length), (byte)' ', .. key, (byte)'=', .. value, (byte)'\n'];
    }

    private void WriteBlock(PaxHeader header)
    {
        Pad();
        Span<byte> block = stackalloc byte[BlockBytes];
        Name(block[..NameBytes], header.Path);
        Octal(block[100..108], header.Mode);
        Octal(block[108..116], header.Uid);
        Octal(block[116..124], header.Gid);
        Size(block[124..136], header.Size);
        Octal(block[136..148], header.MtimeNanos / 1_000_000_000);
        block[148..156].Fill((byte)' ');
        block[156] = (byte)header.Type;
        Name(block.Slice(157, NameBytes), header.Link);
        "ustar\000"u8.CopyTo(block[257..]);
        Octal(block[329..337], header.Device.Major);
        Octal(block[337..345], header.Device.Minor);
        int sum = 0;
        foreach (byte value in block)
        {
            sum += value;
        }
        Octal(block[148..155], sum);
        Write(block);
    }

    /// <summary>For readers without pax. Cutting a name such as "..x" must not leave a step upwards.</summary>
    private static void Name(Span<byte> field, ReadOnlySpan<byte> name) =>
        (name.Length > field.Length ? name[..field.Length].TrimEnd("./"u8) : name).CopyTo(field);

    /// <summary>
    /// A large size is in base 256. Python's tarfile would take a "size" record for a sparse file's real size.
    /// </summary>
    private static void Size(Span<byte> field, long size)
    {
        if (size <= MaxLongNumber)
        {
            Octal(field, size);
            return;
        }
        field[0] = 0x80;
        BinaryPrimitives.WriteInt64BigEndian(field[^sizeof(long)..], size);
    }

    /// <summary>Clamps a number that does not fit; a record has the exact one.</summary>
    private static void Octal(Span<byte> field, long value)
    {
        value = Math.Clamp(value, 0, (1L << (3 * (field.Length - 1))) - 1);
        field[^1] = 0;
        for (int i = field.Length - 2; i >= 0; i--, value >>= 3)
        {
            field[i] = (byte)('0' + (value & 7));
        }
    }
}

using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using BfsCore.Crypto;

namespace BfsCore.Model.Configuration;

/// <summary>
/// The two encodings of a <see cref="MemberChange"/>: its content, then its signatures. The basic one, which every
/// build reads, is for a change of a member under a cluster's first and only administrator, who signs the content:
///
///      0 number i64   8 digest of the change before (32)   40 principal i32   44 port i32
///     48 flags u8 (1 revoked, 2 root squash), bytes of host u8, bytes of name u8, count of users u8
///     52 public key (65, zeros if revoked)   117 count of groups u8 (since version 8), 2 zero bytes
///    120 host, name, users and groups u32 each, signature (64; zeros in a proposal)
///
/// The extended one is for all others. Texts, keys and lists begin with their length, u8:
///
///      0 number i64   8 digest of the change before (32)   40 -1 i32   44 kind u8
///     45 flags u8 (2 root squash, 4 by operators; since version 9, 8 later terms, 16 movable)
///     46 bytes of content u16   48 the cluster's identity (32)
///     80 if it is movable, its basis (32) and the end of its validity i64; the kind's fields
///        (<see cref="WriteFields"/>); then for each signer, ascending: index u8, signature (64)
/// </summary>
internal static class ChangeEncoding
{
    public const int SignatureBytes = 64;

    /// <summary>So much of a change tells its number, its predecessor and its encoding.</summary>
    public const int StubBytes = 48;

    private const int BasicBytes = 120;
    private const int ExtendedMark = -1;
    private const byte Revoked = 1, RootSquash = 2, ByOperators = 4, LaterTerms = 8, Movable = 16;

    /// <summary>These read an encoded change or its stub, unchecked. Any bytes are allowed.</summary>
    public static bool IsExtended(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= StubBytes && BinaryPrimitives.ReadInt32LittleEndian(bytes[40..]) == ExtendedMark;

    public static long NumberOf(ReadOnlySpan<byte> bytes) =>
        bytes.Length < StubBytes ? 0 : BinaryPrimitives.ReadInt64LittleEndian(bytes);

    public static Digest PreviousOf(ReadOnlySpan<byte> bytes) =>
        bytes.Length < StubBytes ? default : Digest.Read(bytes[8..]);

    public static ReadOnlySpan<byte> ContentOf(ReadOnlySpan<byte> bytes) => IsExtended(bytes)
        ? bytes[..Math.Min(bytes.Length, BinaryPrimitives.ReadUInt16LittleEndian(bytes[46..]))]
        : bytes[..Math.Max(0, bytes.Length - SignatureBytes)];

    public static byte[] Content(MemberChange change) =>
        change.IsExtended ? ExtendedContent(change) : BasicContent(change);

    /// <summary>
    /// What is signed. The label keeps it apart from every message, so a key holder never signs it; and it is
    /// shorter than any basic content.
    /// </summary>
    public static byte[] Statement(MemberChange change) => change switch
    {
        { IsExtended: false } => BasicContent(change),
        { IsMovable: true } => [.. "BFS signed proposal"u8,
            .. SHA256.HashData(ExtendedContent(change with { Number = 0, Previous = default }))],
        _ => [.. "BFS signed change"u8, .. SHA256.HashData(ExtendedContent(change))],
    };

    public static int SizeOf(MemberChange change, int signatures) =>
        Content(change).Length + (change.IsExtended ? signatures * (1 + SignatureBytes) : SignatureBytes);

    public static byte[] Write(MemberChange change, IReadOnlyList<ChangeSignature> signatures)
    {
        if (!change.IsExtended)
        {
            return [.. BasicContent(change), .. signatures is [var one] ? one.Bytes.Span : new byte[SignatureBytes]];
        }
        List<byte> bytes = [.. ExtendedContent(change)];
        foreach (ChangeSignature signature in signatures)
        {
            bytes.Add((byte)signature.Signer);
            bytes.AddRange(signature.Bytes.Span);
        }
        return [.. bytes];
    }

    /// <returns>Null if the bytes are no change. Its own bytes are the canonical ones, and may differ.</returns>
    public static MemberChange? Read(ReadOnlySpan<byte> bytes) =>
        IsExtended(bytes) ? ReadExtended(bytes) : ReadBasic(bytes);

    private static MemberChange? ReadBasic(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length is < BasicBytes + SignatureBytes or > MemberChange.MaxBytes)
        {
            return null;
        }
        var fields = new Reader(bytes[BasicBytes..^SignatureBytes]);
        ReadOnlySpan<byte> signature = bytes[^SignatureBytes..];
        return new MemberChange
        {
            Number = NumberOf(bytes),
            Previous = PreviousOf(bytes),
            Principal = BinaryPrimitives.ReadInt32LittleEndian(bytes[40..]),
            Port = BinaryPrimitives.ReadInt32LittleEndian(bytes[44..]),
            RootSquash = (bytes[48] & RootSquash) != 0,
            PublicKey = (bytes[48] & Revoked) != 0 ? default : bytes.Slice(52, PublicKeys.PointBytes).ToArray(),
            Host = Encoding.UTF8.GetString(fields.Take(bytes[49])),
            Name = Encoding.UTF8.GetString(fields.Take(bytes[50])),
            AllowedUids = fields.Ids(bytes[51]),
            AllowedGids = fields.Ids(bytes[117]),
        }.With(signature.ContainsAnyExcept((byte)0) ? [new ChangeSignature(0, signature.ToArray())] : []);
    }

    private static byte[] BasicContent(MemberChange change)
    {
        byte[] host = Encoding.UTF8.GetBytes(change.Host), name = Encoding.UTF8.GetBytes(change.Name);
        uint[] ids = [.. change.AllowedUids, .. change.AllowedGids];
        byte[] content = new byte[BasicBytes + host.Length + name.Length + (4 * ids.Length)];
        BinaryPrimitives.WriteInt64LittleEndian(content, change.Number);
        change.Previous.Write(content.AsSpan(8));
        BinaryPrimitives.WriteInt32LittleEndian(content.AsSpan(40), change.Principal);
        BinaryPrimitives.WriteInt32LittleEndian(content.AsSpan(44), change.Port);
        content[48] = (byte)(Flag(RootSquash, change.RootSquash) | Flag(Revoked, change.Revokes));
        (content[49], content[50]) = ((byte)host.Length, (byte)name.Length);
        (content[51], content[117]) = ((byte)change.AllowedUids.Count, (byte)change.AllowedGids.Count);
        change.PublicKey.Span.CopyTo(content.AsSpan(52));
        host.CopyTo(content, BasicBytes);
        name.CopyTo(content, BasicBytes + host.Length);
        for (int i = 0; i < ids.Length; i++)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(BasicBytes + host.Length + name.Length + (4 * i)),
                ids[i]);
        }
        return content;
    }

    private static MemberChange? ReadExtended(ReadOnlySpan<byte> bytes)
    {
        ReadOnlySpan<byte> content = ContentOf(bytes);
        if (bytes.Length > MemberChange.MaxExtendedBytes || content.Length < StubBytes + Digest.SizeBytes
            || bytes[44] > (byte)ChangeKind.Size || Digest.Read(bytes[StubBytes..]).IsZero)
        {
            return null;
        }
        var signatures = new List<ChangeSignature>();
        for (ReadOnlySpan<byte> rest = bytes[content.Length..]; !rest.IsEmpty; rest = rest[(1 + SignatureBytes)..])
        {
            if (rest.Length <= SignatureBytes || rest[0] <= signatures.LastOrDefault()?.Signer)
            {
                return null;
            }
            signatures.Add(new ChangeSignature(rest[0], rest.Slice(1, SignatureBytes).ToArray()));
        }
        var fields = new Reader(content[(StubBytes + Digest.SizeBytes)..]);
        (Digest basis, long validUntil) =
            (bytes[45] & Movable) != 0 ? (Digest.Read(fields.Take(Digest.SizeBytes)), fields.Int64()) : default;
        return (ReadFields((ChangeKind)bytes[44], bytes[45], fields.Rest) with
        {
            Basis = basis,
            ValidUntilNanos = validUntil,
            Number = NumberOf(bytes),
            Previous = PreviousOf(bytes),
            Cluster = Digest.Read(bytes[StubBytes..]),
        }).With(signatures);
    }

    private static MemberChange ReadFields(ChangeKind kind, byte flags, ReadOnlySpan<byte> bytes)
    {
        var fields = new Reader(bytes);
        switch (kind)
        {
            case ChangeKind.Address:
                return ChangeOf.Address(new ReplicaId(fields.Int32()), fields.Text(), fields.Int32());
            case ChangeKind.Withdrawal:
                return ChangeOf.Withdrawal(fields.Int32());
            case ChangeKind.Command:
                return ChangeOf.Command(bytes.ToArray());
            case ChangeKind.Size:
                return ChangeOf.Size(fields.Int64());
            case ChangeKind.Settings:
                var settings = new Setting[fields.Byte()];
                for (int i = 0; i < settings.Length; i++)
                {
                    settings[i] = new Setting(fields.Text(), fields.Text());
                }
                return ChangeOf.Settings(settings);
            case ChangeKind.Administrators:
                var keys = new Administrator[fields.Byte()];
                for (int i = 0; i < keys.Length; i++)
                {
                    keys[i] = new Administrator(fields.Text(), fields.Key());
                }
                return ChangeOf.Administrators(new Administrators(keys, fields.Byte()), (flags & ByOperators) != 0);
            default:
                var member = new MemberChange
                {
                    Number = 0,
                    Kind = kind,
                    RootSquash = (flags & RootSquash) != 0,
                    Principal = fields.Int32(),
                    Host = fields.Text(),
                    Port = fields.Int32(),
                    Name = fields.Text(),
                    AllowedUids = fields.Ids(fields.Byte()),
                    AllowedGids = fields.Ids(fields.Byte()),
                    PublicKey = kind == ChangeKind.Invitation ? default : fields.Key(),
                    InvitationKey = kind == ChangeKind.Member ? default : fields.Key(),
                    ExpiresNanos = kind == ChangeKind.Member ? 0 : fields.Int64(),
                };
                return (flags & LaterTerms) == 0 ? member : member with
                {
                    Generation = fields.Int32(),
                    Uses = fields.Int32(),
                    SilenceSeconds = fields.Int32(),
                    Subdirectory = fields.Text(),
                };
        }
    }

    private static byte[] ExtendedContent(MemberChange change)
    {
        using var stream = new MemoryStream();
        using var writer = new BinaryWriter(stream);
        writer.Write(stackalloc byte[StubBytes + Digest.SizeBytes]);
        if (change.IsMovable)
        {
            Span<byte> basis = stackalloc byte[Digest.SizeBytes];
            change.Basis.Write(basis);
            writer.Write(basis);
            writer.Write(change.ValidUntilNanos);
        }
        WriteFields(writer, change);
        byte[] content = stream.ToArray();
        BinaryPrimitives.WriteInt64LittleEndian(content, change.Number);
        change.Previous.Write(content.AsSpan(8));
        BinaryPrimitives.WriteInt32LittleEndian(content.AsSpan(40), ExtendedMark);
        content[44] = (byte)change.Kind;
        content[45] = (byte)(Flag(RootSquash, change.RootSquash) | Flag(ByOperators, change.ByOperators)
            | Flag(LaterTerms, change.HasLaterTerms) | Flag(Movable, change.IsMovable));
        BinaryPrimitives.WriteUInt16LittleEndian(content.AsSpan(46), (ushort)content.Length);
        change.Cluster.Write(content.AsSpan(StubBytes));
        return content;
    }

    private static int Flag(byte flag, bool isSet) => isSet ? flag : 0;

    private static void WriteFields(BinaryWriter writer, MemberChange change)
    {
        switch (change.Kind)
        {
            case ChangeKind.Address:
                writer.Write(change.Principal);
                WriteText(writer, change.Host);
                writer.Write(change.Port);
                break;
            case ChangeKind.Withdrawal:
                writer.Write(change.Principal);
                break;
            case ChangeKind.Command:
                writer.Write(change.Command.Span);
                break;
            case ChangeKind.Size:
                writer.Write(change.SizeBytes);
                break;
            case ChangeKind.Settings:
                WriteList(writer, change.Settings, setting =>
                {
                    WriteText(writer, setting.Name);
                    WriteText(writer, setting.Value);
                });
                break;
            case ChangeKind.Administrators:
                WriteList(writer, change.Administrators.Keys, administrator =>
                {
                    WriteText(writer, administrator.Name);
                    WriteBytes(writer, administrator.PublicKey.Span);
                });
                writer.Write((byte)change.Administrators.Threshold);
                break;
            default:
                WriteMember(writer, change);
                break;
        }
    }

    private static void WriteMember(BinaryWriter writer, MemberChange change)
    {
        writer.Write(change.Principal);
        WriteText(writer, change.Host);
        writer.Write(change.Port);
        WriteText(writer, change.Name);
        WriteList(writer, change.AllowedUids, writer.Write);
        WriteList(writer, change.AllowedGids, writer.Write);
        if (change.Kind != ChangeKind.Invitation)
        {
            WriteBytes(writer, change.PublicKey.Span);
        }
        if (change.Kind != ChangeKind.Member)
        {
            WriteBytes(writer, change.InvitationKey.Span);
            writer.Write(change.ExpiresNanos);
        }
        if (change.HasLaterTerms)
        {
            writer.Write(change.Generation);
            writer.Write(change.Uses);
            writer.Write(change.SilenceSeconds);
            WriteText(writer, change.Subdirectory);
        }
    }

    private static void WriteText(BinaryWriter writer, string text) => WriteBytes(writer, Encoding.UTF8.GetBytes(text));

    private static void WriteBytes(BinaryWriter writer, ReadOnlySpan<byte> bytes)
    {
        writer.Write((byte)bytes.Length);
        writer.Write(bytes);
    }

    private static void WriteList<T>(BinaryWriter writer, IReadOnlyList<T> items, Action<T> write)
    {
        writer.Write((byte)items.Count);
        foreach (T item in items)
        {
            write(item);
        }
    }

    /// <summary>Reads zeros past the end: the canonical encoding of the result is then longer than the input.</summary>
    private ref struct Reader(ReadOnlySpan<byte> bytes)
    {
        private ReadOnlySpan<byte> _rest = bytes;

        public readonly ReadOnlySpan<byte> Rest => _rest;

        public ReadOnlySpan<byte> Take(int count)
        {
            ReadOnlySpan<byte> taken = count <= _rest.Length ? _rest[..count] : new byte[count];
            _rest = _rest[Math.Min(count, _rest.Length)..];
            return taken;
        }

        public byte Byte() => Take(1)[0];

        public int Int32() => BinaryPrimitives.ReadInt32LittleEndian(Take(sizeof(int)));

        public long Int64() => BinaryPrimitives.ReadInt64LittleEndian(Take(sizeof(long)));

        public string Text() => Encoding.UTF8.GetString(Take(Byte()));

        public byte[] Key() => Take(Byte()).ToArray();

        public uint[] Ids(int count)
        {
            uint[] ids = new uint[count];
            for (int i = 0; i < count; i++)
            {
                ids[i] = (uint)Int32();
            }
            return ids;
        }
    }
}

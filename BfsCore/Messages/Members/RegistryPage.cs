using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Model.Configuration;

namespace BfsCore.Messages.Members;

/// <summary>
/// A part of a replica's durable <see cref="ClientRegistry"/>. A MEMBER-QUERY asks for it by a negative number, and
/// the MEMBER carries it in place of a change.
///
///      0 its index u16   2 a bit for each page that has records u128   18 its records   then the replica's signature
/// </summary>
internal sealed record RegistryPage(int Index, UInt128 Filled, IReadOnlyList<Registration> Records)
{
    /// <summary>The number of pages that all places and standing invitations take.</summary>
    public const int Count = ((ClientPlaces.MaxPlaces + ClientPlaces.MaxStanding - 1) / RecordsPerPage) + 1;

    public const int SignatureBytes = ChangeEncoding.SignatureBytes;

    /// <summary>As many as fit in the space of the longest change.</summary>
    private const int RecordsPerPage = 11;
    private const int RecordsAt = 18;

    /// <summary>The answer of a replica that has no durable registry yet.</summary>
    public static ReadOnlySpan<byte> Unknown => [0];

    private static ReadOnlySpan<byte> Label => "BFS signed registry page"u8;

    public static int IndexOf(int principal) => (ClientPlaces.IsStandingId(principal)
        ? principal - ClientPlaces.FirstStandingId + ClientPlaces.MaxPlaces
        : principal - Limits.FirstClientId) / RecordsPerPage;

    public static long NumberOf(int index) => ~(long)index;

    /// <returns>Null if the number of a query names no page.</returns>
    public static int? IndexIn(long number) => ~number is >= 0 and < Count ? (int)~number : null;

    public static RegistryPage Of(ClientRegistry registry, int index) => new(index,
        registry.Records.Aggregate(UInt128.Zero, (bits, record) => bits | (UInt128.One << IndexOf(record.Principal))),
        [.. registry.Records.Where(record => IndexOf(record.Principal) == index)]);

    /// <summary>Parses a page, which may be malformed or hostile. Checks no signature.</summary>
    public static RegistryPage? TryRead(ReadOnlySpan<byte> signed)
    {
        int length = signed.Length - RecordsAt - SignatureBytes;
        if (length < 0 || length % Registration.SizeBytes != 0)
        {
            return null;
        }
        var records = new Registration[length / Registration.SizeBytes];
        for (int i = 0; i < records.Length; i++)
        {
            records[i] = Registration.Read(signed[(RecordsAt + (i * Registration.SizeBytes))..]);
        }
        return new RegistryPage(BinaryPrimitives.ReadUInt16LittleEndian(signed),
            BinaryPrimitives.ReadUInt128LittleEndian(signed[sizeof(ushort)..]), records);
    }

    /// <summary>What a replica signs for the bytes of <see cref="Encode"/>.</summary>
    public static byte[] Statement(ReadOnlySpan<byte> content) => [.. Label, .. SHA256.HashData(content)];

    public static bool IsStatement(ReadOnlySpan<byte> message) =>
        message.Length == Label.Length + Digest.SizeBytes && message.StartsWith(Label);

    public bool IsFilled(int index) => ((Filled >> index) & UInt128.One) != UInt128.Zero;

    /// <summary>Without the signature.</summary>
    public byte[] Encode()
    {
        byte[] bytes = [.. new byte[RecordsAt], .. Records.SelectMany(record => record.Encode())];
        BinaryPrimitives.WriteUInt16LittleEndian(bytes, (ushort)Index);
        BinaryPrimitives.WriteUInt128LittleEndian(bytes.AsSpan(sizeof(ushort)), Filled);
        return bytes;
    }
}

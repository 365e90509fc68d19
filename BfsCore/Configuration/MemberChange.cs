using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using BfsCore.Crypto;

namespace BfsCore;

/// <summary>
/// A membership change, signed by the administrator: a new machine and key for a replica, a new client, or a
/// revocation. Each names its predecessor's digest, so that the changes form one chain.
///
///      0 number i64   8 digest of the change before (32)   40 principal i32   44 port i32
///     48 flags u8 (1 revoked, 2 root squash), bytes of host u8, bytes of name u8, count of users u8
///     52 public key (65, zeros if revoked)   117 count of groups u8 (since version 8), 2 zero bytes
///    120 host, name, users and groups u32 each, signature (64)
/// </summary>
public sealed record MemberChange
{
    public const int MaxBytes = 640;
    public const int MaxNameBytes = 64;
    public const int MaxUsers = 32;
    public const int MaxGroups = 32;

    private const int FixedBytes = 120;
    private const int SignatureBytes = 64;
    private const int MaxHostBytes = 253;

    /// <summary>1 for the first change of a cluster, and then one more each time.</summary>
    public required long Number { get; init; }

    /// <summary><see cref="Digest"/> of the change before; zero for the first.</summary>
    public Digest Previous { get; init; }

    /// <summary>A replica's index or a client's identifier.</summary>
    public required int Principal { get; init; }

    /// <summary>Empty for a client that is revoked.</summary>
    public ReadOnlyMemory<byte> PublicKey { get; init; }

    /// <summary>Of a replica.</summary>
    public string Host { get; init; } = "";
    public int Port { get; init; }

    /// <summary>Of a client, as in <see cref="ClientInfo"/>.</summary>
    public string Name { get; init; } = "";
    public bool RootSquash { get; init; }
    public IReadOnlyList<uint> AllowedUids { get; init; } = [];

    /// <summary>Replicas accept a change that has any from version 8 on: earlier builds cannot read it.</summary>
    public IReadOnlyList<uint> AllowedGids { get; init; } = [];

    public bool IsOfReplica => Principal < Limits.FirstClientId;

    public bool Revokes => PublicKey.IsEmpty;

    /// <summary>Identifies the change. It excludes the signature, which is not unique.</summary>
    public Digest Digest => Digest.Read(SHA256.HashData(Content()));

    /// <summary>The encoded change with its signature; empty before <see cref="SignedBy"/>.</summary>
    public ReadOnlyMemory<byte> Bytes { get; private init; }

    public MemberChange SignedBy(ISigner administrator)
    {
        byte[] content = Content(), signature = new byte[SignatureBytes];
        administrator.Sign(content, signature);
        return this with { Bytes = (byte[])[.. content, .. signature] };
    }

    /// <summary>The <see cref="Digest"/> of an encoded change, unchecked. Any bytes are allowed.</summary>
    internal static Digest DigestOf(ReadOnlySpan<byte> bytes) =>
        Digest.Read(SHA256.HashData(bytes[..Math.Max(0, bytes.Length - SignatureBytes)]));

    /// <summary>The same for <see cref="Previous"/>.</summary>
    internal static Digest PreviousOf(ReadOnlySpan<byte> bytes) =>
        bytes.Length < FixedBytes ? default : Digest.Read(bytes[8..]);

    /// <summary>Reads a change that this administrator has signed. Any bytes are allowed.</summary>
    public static bool TryRead(ReadOnlySpan<byte> bytes, ReadOnlySpan<byte> administrator, out MemberChange change)
    {
        change = null!;
        if (bytes.Length is < FixedBytes + SignatureBytes or > MaxBytes || administrator.IsEmpty)
        {
            return false;
        }
        int host = bytes[49], name = bytes[50], users = bytes[51], groups = bytes[117];
        ReadOnlySpan<byte> content = bytes[..^SignatureBytes];
        if (content.Length != FixedBytes + host + name + (4 * (users + groups))
            || !PublicKeys.Verify(administrator, content, bytes[^SignatureBytes..]))
        {
            return false;
        }
        bool revokes = (bytes[48] & 1) != 0;
        change = new MemberChange
        {
            Number = BinaryPrimitives.ReadInt64LittleEndian(bytes),
            Previous = Digest.Read(bytes[8..]),
            Principal = BinaryPrimitives.ReadInt32LittleEndian(bytes[40..]),
            Port = BinaryPrimitives.ReadInt32LittleEndian(bytes[44..]),
            RootSquash = (bytes[48] & 2) != 0,
            PublicKey = revokes ? default : bytes.Slice(52, PublicKeys.PointBytes).ToArray(),
            Host = Encoding.UTF8.GetString(bytes.Slice(FixedBytes, host)),
            Name = Encoding.UTF8.GetString(bytes.Slice(FixedBytes + host, name)),
            AllowedUids = ReadIds(content[(FixedBytes + host + name)..], users),
            AllowedGids = ReadIds(content[^(4 * groups)..], groups),
            Bytes = bytes.ToArray(),
        };
        // Only the canonical encoding is accepted.
        return change.Content().AsSpan().SequenceEqual(content);
    }

    private static uint[] ReadIds(ReadOnlySpan<byte> bytes, int count)
    {
        uint[] ids = new uint[count];
        for (int i = 0; i < count; i++)
        {
            ids[i] = BinaryPrimitives.ReadUInt32LittleEndian(bytes[(4 * i)..]);
        }
        return ids;
    }

    /// <summary>What is wrong with it in a cluster, or null.</summary>
    public string? FirstProblem(ClusterConfig config)
    {
        if (IsOfReplica ? Principal < 0 || Principal >= config.N : config.ClientIndex(new ClientId(Principal)) < 0)
        {
            return IsOfReplica ? $"there is no replica {Principal}" : $"there is no place for a client {Principal}";
        }
        if (Encoding.UTF8.GetByteCount(Host) > MaxHostBytes || Encoding.UTF8.GetByteCount(Name) > MaxNameBytes
            || AllowedUids.Count > MaxUsers)
        {
            return $"a host has at most {MaxHostBytes} letters, a name {MaxNameBytes}, and a client {MaxUsers} users";
        }
        if (AllowedGids.Count > (AllowedUids.Count == 0 ? 0 : MaxGroups))
        {
            return $"only a client that is limited to some users has groups, and at most {MaxGroups}";
        }
        if (IsOfReplica)
        {
            return Revokes || Host.Length == 0 || Port is < 1 or > 65_535
                ? "a replica has a key, a host and a port from 1 to 65535" : null;
        }
        ClientInfo client = config.Clients[config.ClientIndex(new ClientId(Principal))];
        // An identifier is never reused: a revoked client's requests may still execute.
        return client.IsRevoked ? $"client {Principal} has been revoked, and is not used again"
            : Revokes == client.PublicKey.IsEmpty ? $"client {Principal} {(Revokes ? "does not exist" : "has a key")}"
            : null;
    }

    private byte[] Content()
    {
        byte[] host = Encoding.UTF8.GetBytes(Host), name = Encoding.UTF8.GetBytes(Name);
        uint[] ids = [.. AllowedUids, .. AllowedGids];
        byte[] content = new byte[FixedBytes + host.Length + name.Length + (4 * ids.Length)];
        BinaryPrimitives.WriteInt64LittleEndian(content, Number);
        Previous.Write(content.AsSpan(8));
        BinaryPrimitives.WriteInt32LittleEndian(content.AsSpan(40), Principal);
        BinaryPrimitives.WriteInt32LittleEndian(content.AsSpan(44), Port);
        content[48] = (byte)((Revokes ? 1 : 0) | (RootSquash ? 2 : 0));
        (content[49], content[50], content[51]) = ((byte)host.Length, (byte)name.Length, (byte)AllowedUids.Count);
        PublicKey.Span.CopyTo(content.AsSpan(52));
        content[117] = (byte)AllowedGids.Count;
        host.CopyTo(content, FixedBytes);
        name.CopyTo(content, FixedBytes + host.Length);
        for (int i = 0; i < ids.Length; i++)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(FixedBytes + host.Length + name.Length + (4 * i)),
                ids[i]);
        }
        return content;
    }
}

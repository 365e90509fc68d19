using System.Net;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using Org.BouncyCastle.Asn1.Nist;

namespace BfsCore.Membership.Joining;

/// <summary>The terms of a new cluster, and the secret under which its founders exchange their public keys.</summary>
internal sealed record FoundingInvitation : Invitation
{
    /// <summary>How long after the expiry a founder that has all keys can still get the confirmations.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromDays(7);

    private const int CompressedPointBytes = 33;
    private const int PageBytes = 4096;
    private const int SharedRootFlag = 1, CrashOnlyFlag = 2;

    /// <summary>The layout's number lies above the flags.</summary>
    private const int DataShift = 2;

    private const int DataMask = 3 << DataShift, OriginFlag = 16;

    public required byte[] Secret { get; init; }

    /// <summary>In whole seconds.</summary>
    public required DateTimeOffset Expires { get; init; }

    /// <summary>Only hosts, fault model, layout, first port, size, clients, owner and origin count.</summary>
    public required ClusterPlan Plan { get; init; }

    /// <summary>Every user may create files in the drive's root directory.</summary>
    public bool SharedRoot { get; init; }

    /// <summary>How many of the hosts' operators must sign a change; 0 if the creator is the administrator.</summary>
    public int Signatures { get; init; }

    /// <summary>The creator's public key; empty with <see cref="Signatures"/>.</summary>
    public byte[] Administrator { get; init; } = [];

    public override string Id => Convert.ToHexStringLower(JoinCipher.Derive(Secret, "bfs founding id"u8, 8));

    /// <summary>The administrator whose key is made on this replica's machine.</summary>
    public static string OperatorName(int replica) => $"operator-{replica}";

    /// <summary>The cluster without keys: enough to reach its hosts.</summary>
    public ClusterConfig Outline() => ClusterFounder.Describe(Plan, static _ => [], static _ => []);

    /// <summary>The cluster that these founders make. Its only clients are the kept ones.</summary>
    /// <param name="cards">One for each replica, in order.</param>
    public ClusterConfig Cluster(IReadOnlyList<FounderCard> cards) => Cluster([.. cards.Select(c => c.ReplicaKey)],
        Signatures == 0 ? Administrators.Single(Administrator) : new Administrators(
            // A machine with several replicas has one operator.
            [.. cards.DistinctBy(card => Convert.ToHexString(card.AdministratorKey)).Take(Administrators.MaxCount)
                .Select(card => new Administrator(OperatorName(card.Replica.Value), card.AdministratorKey))],
            Signatures));

    public ClusterConfig Cluster(byte[][] replicaKeys, Administrators administrators) =>
        ClusterFounder.Describe(Plan, id => replicaKeys[id.Value], static _ => []) with
        {
            SharedRoot = SharedRoot,
            Administrators = administrators,
        };

    internal static FoundingInvitation Read(BinaryReader reader)
    {
        byte[] secret = ReadBytes(reader, SecretBytes);
        var expires = DateTimeOffset.FromUnixTimeSeconds(reader.ReadUInt32());
        string[] hosts = new string[ReadNumber(reader, Limits.MaxReplicas)];
        for (int i = 0; i < hosts.Length; i++)
        {
            hosts[i] = ReadHost(reader, i == 0 ? "" : hosts[i - 1]);
        }
        var plan = new ClusterPlan
        {
            Replicas = hosts.Length,
            Hosts = hosts,
            BasePort = ReadNumber(reader, IPEndPoint.MaxPort),
            ServiceStateBytes = reader.Read7BitEncodedInt64() * PageBytes,
            Clients = 0,
            SpareClients = ReadNumber(reader, ClusterFile.MaxClients),
            OwnerUid = (uint)reader.Read7BitEncodedInt(),
            OwnerGid = (uint)reader.Read7BitEncodedInt(),
        };
        int flags = ReadNumber(reader, SharedRootFlag | CrashOnlyFlag | DataMask | OriginFlag);
        var data = (DataLayout)((flags & DataMask) >> DataShift);
        Origin? origin = (flags & OriginFlag) == 0 ? null
            : new Origin(ReadDigest(reader), ReadDigest(reader), reader.Read7BitEncodedInt64() * PageBytes);
        var kept = new ClientInfo[origin is null ? 0 : ReadNumber(reader, plan.SpareClients)];
        for (int i = 0; i < kept.Length; i++)
        {
            kept[i] = ReadClient(reader);
        }
        int signatures = ReadNumber(reader, Limits.MaxReplicas);
        return new FoundingInvitation
        {
            Secret = secret,
            Expires = expires,
            Plan = plan with
            {
                Tolerates = (flags & CrashOnlyFlag) == 0 ? FaultModel.Byzantine : FaultModel.Crashes,
                Data = Enum.IsDefined(data) ? data : throw new FormatException(),
                Origin = origin,
                KeptClients = kept.Length == 0 ? plan.KeptClients : kept,
            },
            SharedRoot = (flags & SharedRootFlag) != 0,
            Signatures = signatures,
            Administrator = signatures > 0 ? [] : Recode(ReadBytes(reader, CompressedPointBytes), compressed: false),
        };
    }

    private protected override void Write(BinaryWriter writer)
    {
        writer.Write((byte)Kind.Founding);
        writer.Write(Secret);
        writer.Write((uint)Expires.ToUnixTimeSeconds());
        writer.Write7BitEncodedInt(Plan.Hosts.Count);
        for (int i = 0; i < Plan.Hosts.Count; i++)
        {
            WriteHost(writer, Plan.Hosts[i], i == 0 ? "" : Plan.Hosts[i - 1]);
        }
        writer.Write7BitEncodedInt(Plan.BasePort);
        writer.Write7BitEncodedInt64((Plan.ServiceStateBytes + PageBytes - 1) / PageBytes);
        writer.Write7BitEncodedInt(Plan.SpareClients);
        writer.Write7BitEncodedInt((int)Plan.OwnerUid);
        writer.Write7BitEncodedInt((int)Plan.OwnerGid);
        int flags = (int)Plan.Data << DataShift;
        if (SharedRoot)
        {
            flags |= SharedRootFlag;
        }
        if (Plan.Tolerates == FaultModel.Crashes)
        {
            flags |= CrashOnlyFlag;
        }
        writer.Write7BitEncodedInt(Plan.Origin is null ? flags : flags | OriginFlag);
        if (Plan.Origin is { } origin)
        {
            writer.Write(ClusterFingerprint.Bytes(origin.Cluster));
            writer.Write(ClusterFingerprint.Bytes(origin.Root));
            writer.Write7BitEncodedInt64(origin.LayoutBytes / PageBytes);
            writer.Write7BitEncodedInt(Plan.KeptClients.Count);
            foreach (ClientInfo client in Plan.KeptClients)
            {
                WriteClient(writer, client);
            }
        }
        writer.Write((byte)Signatures);
        writer.Write(Signatures > 0 ? [] : Recode(Administrator, compressed: true));
    }

    private static void WriteClient(BinaryWriter writer, ClientInfo client)
    {
        writer.Write(Recode(client.PublicKey.ToArray(), compressed: true));
        writer.Write(client.Name);
        writer.Write(client.Subdirectory);
        writer.Write(client.RootSquash);
        foreach (IReadOnlyList<uint> ids in new[] { client.AllowedUids, client.AllowedGids })
        {
            writer.Write7BitEncodedInt(ids.Count);
            ids.ToList().ForEach(id => writer.Write7BitEncodedInt((int)id));
        }
    }

    private static ClientInfo ReadClient(BinaryReader reader)
    {
        byte[] key = Recode(ReadBytes(reader, CompressedPointBytes), compressed: false);
        (string name, string subdirectory) = (reader.ReadString(), reader.ReadString());
        return new ClientInfo(default, name, key, reader.ReadBoolean(), ReadIds())
        {
            AllowedGids = ReadIds(),
            Subdirectory = Subdirectories.IsValid(subdirectory) ? subdirectory : throw new FormatException(),
        };

        uint[] ReadIds() => [.. Enumerable.Range(0, ReadNumber(reader, ushort.MaxValue))
            .Select(_ => (uint)reader.Read7BitEncodedInt())];
    }

    private static Digest ReadDigest(BinaryReader reader) => Digest.Read(ReadBytes(reader, Digest.SizeBytes));

    /// <exception cref="ArgumentException">The point is not on the curve.</exception>
    private static byte[] Recode(byte[] point, bool compressed) =>
        NistNamedCurves.GetByName("P-256").Curve.DecodePoint(point).GetEncoded(compressed);
}

using System.Text;
using BfsCore.FileProtocol;

namespace BfsCore.Hosting.Sessions;

/// <summary>A service whose clients hold locks or a delegation.</summary>
internal interface ISessionState
{
    /// <summary>Reads the state outside any execution, with bounded work, and changes nothing.</summary>
    /// <param name="withLocks">Lists the locks, and does not only count them.</param>
    /// <param name="asker">Sees only the paths that it could list; null sees all.</param>
    SessionReport ReadSessions(bool withLocks, ClientInfo? asker);

    /// <summary>Reads all snapshots in the same way.</summary>
    /// <param name="clockNanos">The date, for what is left of their protection.</param>
    /// <returns>Null if this version has no snapshots.</returns>
    SnapshotList? ReadSnapshots(int version, long clockNanos);

    /// <summary>Reads what health checks need, in the same way.</summary>
    DriveFacts ReadFacts(IReadOnlyList<ClientInfo> clients);
}

/// <summary>What one replica says of the sessions.</summary>
internal sealed record SessionReport(IReadOnlyList<ClientSession> Clients, IReadOnlyList<SessionLock> Locks)
{
    public const int MaxLocks = 1000;

    /// <summary>Of a path, a host name or a mount point, in UTF-16 units; a longer one loses its beginning.</summary>
    public const int MaxTextLength = 256;

    /// <summary>With three empty texts.</summary>
    private const int PublicClientBytes = 37;

    private const int MaxClientBytes = 32 + (3 * MaxTextBytes);
    private const int MaxLockBytes = 26 + MaxTextBytes;
    private const int MaxTextBytes = 2 + (3 * MaxTextLength);

    /// <summary>The most that a correct replica's report takes.</summary>
    /// <param name="forMember">With locks and texts.</param>
    public static int MaxBytes(int clients, bool forMember) =>
        4 + (forMember ? (clients * MaxClientBytes) + (MaxLocks * MaxLockBytes) : clients * PublicClientBytes);

    public byte[] Encode()
    {
        byte[] bytes = new byte[4 + (Clients.Count * MaxClientBytes) + (Locks.Count * MaxLockBytes)];
        var writer = new WireWriter(bytes);
        writer.U16((ushort)Clients.Count);
        foreach (ClientSession client in Clients)
        {
            writer.I32(client.Client.Value);
            writer.U8(client.IsMounted ? (byte)1 : (byte)0);
            writer.U8(client.HasDelegation ? (byte)1 : (byte)0);
            writer.U8(client.HoldsDrive ? (byte)1 : (byte)0);
            writer.I32(client.DelegatedChanges);
            writer.I32(client.Recalls);
            writer.I64(client.HeardAgoMillis ?? -1);
            writer.I32(client.Locks);
            writer.I32(client.Orphans);
            WriteText(ref writer, client.Address);
            WriteText(ref writer, client.Host);
            WriteText(ref writer, client.MountPoint);
        }
        writer.U16((ushort)Locks.Count);
        foreach (SessionLock held in Locks)
        {
            writer.I32(held.Client.Value);
            writer.U32(held.Inode);
            WriteText(ref writer, held.Path);
            writer.U8(held.IsExclusive ? (byte)1 : (byte)0);
            writer.U8(held.IsFlock ? (byte)1 : (byte)0);
            writer.U64(held.First);
            writer.U64(held.Last);
        }
        // At the end, where earlier builds ignore them; not in a public report, whose size they limit exactly.
        if (Clients.Any(client => client.Version > 0))
        {
            foreach (ClientSession client in Clients)
            {
                writer.U8((byte)client.Version);
            }
        }
        return bytes[..writer.Length];
    }

    /// <summary>Any bytes are allowed; null if they are no report.</summary>
    public static SessionReport? Decode(ReadOnlySpan<byte> bytes)
    {
        var reader = new WireReader(bytes);
        List<ClientSession> clients = [];
        for (int left = reader.U16(); left > 0 && reader.Ok; left--)
        {
            clients.Add(new ClientSession(new ClientId(reader.I32()))
            {
                IsMounted = reader.U8() != 0,
                HasDelegation = reader.U8() != 0,
                HoldsDrive = reader.U8() != 0,
                DelegatedChanges = Math.Max(0, reader.I32()),
                Recalls = Math.Max(0, reader.I32()),
                HeardAgoMillis = reader.I64() is >= 0 and var ago ? ago : null,
                Locks = Math.Max(0, reader.I32()),
                Orphans = Math.Max(0, reader.I32()),
                Address = ReadText(ref reader),
                Host = ReadText(ref reader),
                MountPoint = ReadText(ref reader),
            });
        }
        List<SessionLock> locks = [];
        for (int left = reader.U16(); left > 0 && reader.Ok; left--)
        {
            locks.Add(new SessionLock(new ClientId(reader.I32()), reader.U32(), ReadText(ref reader), reader.U8() != 0,
                reader.U8() != 0, reader.U64(), reader.U64()));
        }
        bool hasVersions = reader.Ok && reader.Remaining > 0;
        for (int i = 0; hasVersions && i < clients.Count; i++)
        {
            clients[i] = clients[i] with { Version = reader.U8() };
        }
        return reader.Ok ? new SessionReport(clients, locks) : null;
    }

    /// <summary>Null is written as the empty text.</summary>
    public static void WriteText(ref WireWriter writer, string? text)
    {
        string bounded = text is { Length: > MaxTextLength } ? "..." + text[^(MaxTextLength - 3)..] : text ?? "";
        writer.Name(Encoding.UTF8.GetBytes(bounded));
    }

    public static string? ReadText(ref WireReader reader) =>
        reader.Name() is { IsEmpty: false } bytes ? Encoding.UTF8.GetString(bytes) : null;
}

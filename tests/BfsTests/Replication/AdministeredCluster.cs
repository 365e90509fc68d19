using System.Security.Cryptography;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Replication;
using BfsCore.State;
using BfsSim.Nodes;

namespace BfsTests.Replication;

/// <summary>
/// An <see cref="InMemoryCluster"/> with what its hosts add: an administrator, saved images, member files, and power
/// failures. Clients 0 and 1 are founders; client 2 can be added.
/// </summary>
internal sealed class AdministeredCluster : IDisposable
{
    public const int Spare = 2;

    private readonly KeySigner _administrator = new(InMemoryCluster.NewKeyPair(), () => 1);
    private readonly SimDisk[] _images = [new(), new(), new(), new()];
    private ClientInfo _newcomer = null!;

    /// <param name="speaks">The version that all replicas support and use; by default the latest.</param>
    /// <param name="firstVersion">Unless it is zero, no replica announces a version.</param>
    public AdministeredCluster(int period = 16, int? speaks = null, Func<int, IService>? service = null,
        int firstVersion = 0, Func<ClusterConfig, ClusterConfig>? adjust = null)
    {
        Cluster = new InMemoryCluster(config =>
        {
            _newcomer = config.Clients[Spare];
            return (adjust?.Invoke(config) ?? config) with
            {
                Administrator = _administrator.PublicKey,
                FirstVersion = firstVersion,
                CheckpointPeriod = period,
                LogSize = 2 * period,
                Clients = [config.Clients[0], config.Clients[1], _newcomer with { Name = "", PublicKey = default }],
            };
        }, clients: 3, service: service, speaks: speaks ?? ProtocolVersion.Latest);
        Founding = Cluster.Config;
        Cluster.MembersAtStart = i => Founding.After(MemberFiles[i].Values);
        Cluster.MembersChanged = (i, change) => MemberFiles[i][change.Number] = change;
        for (int i = 0; i < Losses.Length; i++)
        {
            int client = i;
            Cluster.Clients[i].OperationsLost = () => Losses[client]++;
        }
        Replicas.ForEach(r => r.RestartLog());
        Cluster.Start();
        if (firstVersion == 0)
        {
            SwitchVersion();
        }
    }

    public InMemoryCluster Cluster { get; }
    public ClusterConfig Founding { get; }
    public List<Replica> Replicas => Cluster.Replicas;

    /// <summary>What the administrator has signed.</summary>
    public List<MemberChange> Changes { get; } = [];

    /// <summary>The member changes on each replica's disk, by number.</summary>
    public SortedDictionary<long, MemberChange>[] MemberFiles { get; } = [[], [], [], []];

    /// <summary>How often each client was told that operations were lost.</summary>
    public int[] Losses { get; } = new int[3];

    public static MemberChange Revocation(int client) =>
        new() { Number = 0, Principal = Limits.FirstClientId + client };

    public static MemberChange Replacement(int replica, ECParameters key) => new()
    {
        Number = 0,
        Principal = replica,
        Host = "elsewhere",
        Port = 7000 + replica,
        PublicKey = PublicKeys.ToPoint(key.Q),
    };

    public MemberChange Addition() =>
        new() { Number = 0, Principal = _newcomer.Id.Value, Name = "laptop", PublicKey = _newcomer.PublicKey };

    /// <summary>The replicas agree on the latest version that all of them support.</summary>
    public void SwitchVersion()
    {
        for (int round = 0; round < 2; round++)
        {
            Replicas.ForEach(r => r.TellVersion());
            Pass(10_000);
        }
    }

    /// <summary>Signs a change as the next one and sends it to all replicas, with time to confirm it.</summary>
    public MemberChange Make(MemberChange change)
    {
        Changes.Add(SignBasic(change));
        Send(Changes[^1]);
        return Changes[^1];
    }

    /// <summary>A draft as the next change, signed by the founding administrator in the basic encoding.</summary>
    public MemberChange SignBasic(MemberChange draft) =>
        (draft with { Number = Changes.Count + 1, Previous = Changes.LastOrDefault()?.Digest ?? default })
            .SignedBy(_administrator);

    /// <summary>The same in the encoding that it needs.</summary>
    public MemberChange SignNext(MemberChange draft) =>
        draft.ProposedTo(Founding.After(Changes)).SignedBy(_administrator);

    public void Send(MemberChange change) => Send(change.Bytes.ToArray());

    /// <summary>A change or a registration.</summary>
    public void Send(byte[] change)
    {
        byte[] message = new byte[MemberMessage.MaxExtendedBytes];
        int size = MemberMessage.Write(message, null, 0, default, change);
        for (int i = 0; i < Replicas.Count; i++)
        {
            Cluster.Inject(i, i, message[..size]);
        }
        Cluster.Run();
        Pass(400_000);
    }

    /// <summary>Replaces a replica and starts its successor, with an empty disk and all member files.</summary>
    public void Replace(int replica)
    {
        ECParameters key = InMemoryCluster.NewKeyPair();
        Make(Replacement(replica, key));
        StartSuccessor(replica, key);
    }

    public void StartSuccessor(int replica, ECParameters key)
    {
        _images[replica] = new SimDisk();
        Changes.ForEach(change => MemberFiles[replica][change.Number] = change);
        Cluster.Replace(replica, key, Founding.After(Changes));
    }

    /// <summary>Adds one to the counter of <see cref="EchoService"/>.</summary>
    /// <returns>The counter; -1 if the client is refused; null if no result comes in time.</returns>
    public long? Add(int client = 0, RequestKind kind = RequestKind.Ordered, long timeoutMicros = 30_000_000) =>
        Await(Begin('a', client, kind), client, timeoutMicros);

    /// <summary>Reads the counter by an ordered request; as <see cref="Add"/>.</summary>
    public long? Read(int client = 0, RequestKind kind = RequestKind.Ordered, long timeoutMicros = 30_000_000) =>
        Await(Begin('r', client, kind), client, timeoutMicros);

    /// <returns>The tag of the operation.</returns>
    public long Begin(char operation, int client = 0, RequestKind kind = RequestKind.Ordered)
    {
        long tag = Cluster.Results[client].NextTag++;
        Assert.True(Cluster.Clients[client].TryInvoke([(byte)operation, 0, 0], kind, tag));
        Cluster.Run();
        return tag;
    }

    public long? Await(long tag, int client = 0, long timeoutMicros = 30_000_000)
    {
        for (long end = Cluster.NowMicros + timeoutMicros; Cluster.NowMicros < end;)
        {
            Pass(5_000, 5_000);
            if (Cluster.Results[client].Completed.TryGetValue(tag, out byte[]? result))
            {
                return result.Length == 0 ? -1 : BitConverter.ToInt64(result);
            }
        }
        return null;
    }

    public void Work(int operations, int client = 0)
    {
        for (int i = 0; i < operations; i++)
        {
            Assert.True(Add(client) is not null, ToString());
        }
    }

    /// <summary>Works until replica 0 has another stable checkpoint.</summary>
    public void PassCheckpoint()
    {
        for (SeqNum before = Replicas[0].StableCheckpoint; Replicas[0].StableCheckpoint == before;)
        {
            Work(1);
        }
    }

    /// <summary>Advances time; hosts save fetched states.</summary>
    public void Pass(long micros, long stepMicros = 10_000)
    {
        for (long end = Cluster.NowMicros + micros; Cluster.NowMicros < end;)
        {
            Cluster.Pass(stepMicros, stepMicros);
            for (int i = 0; i < Replicas.Count; i++)
            {
                if (!Cluster.Ended.Contains(i) && Replicas[i] is { ImageNeeded: true, StateIsWhole: true })
                {
                    SaveImage(i);
                }
            }
        }
    }

    public void SaveImage(int replica)
    {
        _images[replica].Save(Cluster.Pages[replica], Replicas[replica].StableCheckpoint);
        Replicas[replica].RestartLog();
    }

    /// <summary>Each replica saves its image, exits, and restarts from its files.</summary>
    public void RestartCleanly(params int[] replicas)
    {
        foreach (int replica in replicas)
        {
            SaveImage(replica);
            Restart(replica);
        }
    }

    public void Restart(int replica, bool silently = false, bool recover = false, bool vote = false)
    {
        PagedState image = _images[replica].Load(Replica.StateBytes(Founding));
        Cluster.Restart(replica, image, silently, recover, vote);
        Cluster.Logs[replica].SyncAll();
    }

    /// <summary>These replicas lose power: their logs lose what was not synced.</summary>
    public void FailPower(params int[] replicas)
    {
        Cluster.Observer.Forget();
        foreach (int replica in replicas)
        {
            Cluster.Ended.Add(replica);
            Cluster.Logs[replica].LoseEnd(int.MaxValue);
            Cluster.Logs[replica].SyncWanted = null;
        }
        Cluster.Run();
    }

    /// <summary>These replicas start after a power failure.</summary>
    public void Boot(params int[] replicas) => Array.ForEach(replicas, replica => Restart(replica, silently: true));

    /// <summary>A replica has lost its log and image; it starts with <see cref="Boot"/>.</summary>
    public void LoseDisk(int replica)
    {
        Cluster.Ended.Add(replica);
        (_images[replica], Cluster.Logs[replica]) = (new SimDisk(), new MemoryVoteLog());
        Cluster.Stores[replica].SaveView(default);
    }

    /// <summary>The counter in a replica's own memory.</summary>
    public long CounterAt(int replica) =>
        BitConverter.ToInt64(Cluster.Pages[replica].Read(ReplyTable.SizeFor(Founding), sizeof(long)));

    public override string ToString() => string.Join("; ", Replicas.Select(r => $"{r.Id}: {r.View}"
        + (r.ViewActive ? "" : " changing") + (r.IsSilent ? " silent" : "") + (r.Diverged ? " diverged" : "")
        + (Cluster.Ended.Contains(r.Id.Value) ? " off" : "")
        + $", committed {r.LastCommitted}, stable {r.StableCheckpoint}, {r.MembersInForce.Changes.Count} changes"));

    public void Dispose()
    {
        Cluster.Dispose();
        _administrator.Dispose();
    }
}

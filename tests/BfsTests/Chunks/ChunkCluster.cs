using System.Runtime.InteropServices;
using BfsCore;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model.Configuration;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Chunks.Reading;
using BfsDrive.Protocol;
using BfsReplica.ChunkStore;
using BfsSim;
using BfsSim.Byzantine;
using BfsSim.Chunks;
using BfsSim.Combined;
using BfsSim.Services;

namespace BfsTests.Chunks;

/// <summary>
/// A drive with chunks in virtual time, on a perfect network. It is a world of the combined simulation without a
/// nemesis, so the <see cref="ChunkChecker"/> watches throughout, and compares what is read.
/// </summary>
internal sealed class ChunkCluster : IDisposable
{
    public const string FileName = "file";
    public const int SmallBytes = 10_000;

    private const long SecondMicros = 1_000_000, PollMicros = 100_000, TimeoutMicros = 60 * SecondMicros;

    private readonly DigestCache _digests = new();
    private readonly FileHandle _file;
    private int _windows;

    /// <param name="relays">False for a cluster on one machine.</param>
    public ChunkCluster(DataLayout data = DataLayout.Coded, int replicas = 4, bool relays = true,
        FaultModel tolerates = FaultModel.Byzantine)
    {
        SimOptions options = SimOptions.Draw(Random.Fork()) with
        {
            Files = true,
            Tolerates = tolerates,
            Replicas = replicas,
            Clients = 2 + World.SpareClients,
            FaultyClients = 0,
            SlotsPerClient = 2,
            CheckpointPeriod = 16,
            LogSize = 32,
            WindowSize = 2,
            ClockSkewMillis = 0,
            SlowestDiskMicros = 1_000,
            ImageSavesPerMille = 0,
            ViewRotationCheckpoints = 0,
            ViewChangeTimeoutMillis = 300,
            KeyRefreshMillis = 0,
            Intrusions = 0,
            Leases = false,
            TellVersions = true,
        };
        World = new World(options, Random.Fork(), slowLinks: false, founders: null, hasHolders: false,
            hasSnapshots: false, hasBulk: false, hasBallast: false, data);
        Fleet = new Fleet(World, Random.Fork());
        World.Network.Heal();
        World.Delivering = (from, to, message) =>
        {
            if (ChunkTags.IsOfChunks(message) && message.Length >= ChunkHeader.SizeBytes)
            {
                Messages.Add((from, to, MemoryMarshal.Read<ChunkHeader>(message), message));
            }
        };
        foreach (Machine machine in Machines)
        {
            machine.Node.Crash();
            machine.Node.Restart();
        }
        Run(() => Machines.All(m => m.Replica.VersionInForce == ProtocolVersion.Latest));
        foreach (LedgerClient client in (LedgerClient[])[Writer, Reader])
        {
            client.IsOnOneMachine = !relays;
            client.Restart();
        }
        Poll();
        _file = ChunkRequests.CreatedBy(Call(Writer, ChunkRequests.Create(FileName), RequestKind.Durable));
    }

    public SimRandom Random { get; } = new(1);

    public World World { get; }

    public Fleet Fleet { get; }

    public Machine[] Machines => World.Machines;

    public LedgerClient Writer => World.Clients[0];

    public LedgerClient Reader => World.Clients[1];

    public IReadOnlyList<DiskFragments> Disks => World.Chunks!.Disks;

    /// <summary>Those of chunks that have arrived.</summary>
    public List<(int From, int To, ChunkHeader Header, byte[] Bytes)> Messages { get; } = [];

    /// <summary>The replicas that the reader accuses of a bad result.</summary>
    public int[] Accused =>
        [.. Reader.Engine!.Accusations.Where(a => a.Offense == Offense.BadResult).Select(a => a.Accused)];

    public byte[] Call(LedgerClient client, byte[] operation, RequestKind kind = RequestKind.Ordered)
    {
        byte[]? result = null;
        Run(() => client.IsIdle);
        Assert.True(client.TryInvoke(operation, kind, bytes => result = bytes));
        Run(() => result is not null);
        return result!;
    }

    public ChunkReservation Reserve(LedgerClient? client = null)
    {
        byte[] result = Call(client ?? Writer, ChunkRequests.Reserve());
        Assert.Equal(Errno.Ok, ChunkRequests.StatusOf(result));
        return ChunkRequests.ReservedBy(result);
    }

    /// <returns>Null if too few replicas have sent receipts.</returns>
    public KnownChunk? Store(ChunkReservation reservation, int bytes = SmallBytes)
    {
        byte[] content = new byte[bytes];
        Random.Fill(content);
        (bool hasEnded, KnownChunk? stored) = (false, null);
        World.Chunks!.Store(Writer, reservation, content, chunk => (hasEnded, stored) = (true, chunk));
        Run(() => hasEnded);
        return stored;
    }

    /// <summary>In the file's next window.</summary>
    public Errno Attach(ChunkReservation reservation, ChunkId chunk) => ChunkRequests.StatusOf(
        Call(Writer, ChunkRequests.Attach(_file, _windows++, reservation.Nanos, chunk), RequestKind.Durable));

    public KnownChunk Write(int bytes = SmallBytes)
    {
        ChunkReservation reservation = Reserve();
        KnownChunk? chunk = Store(reservation, bytes);
        Assert.NotNull(chunk);
        Assert.Equal(Errno.Ok, Attach(reservation, chunk.Id));
        World.Chunks!.Check();
        return chunk;
    }

    /// <summary>So many that each replica has each fragment once.</summary>
    public ChunkId[] WriteRound() => [.. Machines.Select(_ => Write().Id)];

    public ChunkId Forge(Forgery forgery)
    {
        ChunkReservation reservation = Reserve();
        ChunkId chunk = World.ForgerOf(Writer, Random).Store(reservation, SmallBytes, forgery);
        Pass(seconds: 1);
        Assert.Equal(Errno.Ok, Attach(reservation, chunk));
        return chunk;
    }

    /// <summary>Removes the last chunk that was attached.</summary>
    public void RemoveLast() => Assert.Equal(Errno.Ok,
        ChunkRequests.StatusOf(Call(Writer, ChunkRequests.Truncate(_file, ChunkRequests.StartOf(--_windows)))));

    public FetchStatus Read(ChunkId chunk, int offset = 0, int? count = null)
    {
        FetchStatus? status = null;
        World.Chunks!.Read(Reader, chunk, offset, count ?? (chunk.Bytes - offset), ended => status = ended);
        Run(() => status is not null);
        return status!.Value;
    }

    /// <summary>Reads the first byte, the last byte and all of each chunk.</summary>
    public void AssertReadable(params ChunkId[] chunks)
    {
        foreach (ChunkId chunk in chunks)
        {
            Assert.Equal(FetchStatus.Ok, Read(chunk, 0, 1));
            Assert.Equal(FetchStatus.Ok, Read(chunk, chunk.Bytes - 1));
            Assert.Equal(FetchStatus.Ok, Read(chunk));
        }
    }

    public int HolderOf(ChunkId chunk, int fragment) => ChunkShape.ReplicaOf(fragment, chunk.Slot, Machines.Length);

    public ChunkHealth HealthOf(int replica) => SimChunkPart.StoreOf(Machines[replica].Node).Health;

    public void Stop(int replica)
    {
        Machines[replica].Flaws |= Flaws.Gone;
        Machines[replica].Node.Crash();
    }

    public void Start(int replica)
    {
        Machines[replica].Flaws &= ~Flaws.Gone;
        Fleet.Start(Machines[replica]);
    }

    /// <summary>Its new process announces its keys, also to replicas that have restarted.</summary>
    public void RestartReader()
    {
        Reader.Restart();
        Pass(seconds: 1);
    }

    public void MakeLie(int replica, Func<FaultyReplica, ISendStrategy> strategy)
    {
        Machines[replica].Flaws |= Flaws.Lies;
        World.Network.SetStrategy(replica, strategy(new FaultyReplica(Machines[replica].Node, World.Config,
            World.Events, Random.Fork(), World.Tally, (to, message) => World.Network.Carry(replica, to, message))));
    }

    /// <summary>Messages of one kind do not reach these replicas, until the filters are cleared.</summary>
    public void Drop(ChunkTag tag, params int[] replicas) =>
        World.Filters.AddRange(replicas.Select(replica => (replica, (MessageTag)tag)));

    /// <summary>Has a replica compare a slot with its disk, as scrubbing does.</summary>
    public void Scrub(int replica, uint slot)
    {
        bool hasEnded = false;
        SimChunkPart.StoreOf(Machines[replica].Node).Scrubber.Check(slot, pages: 1, (_, _) => hasEnded = true);
        Run(() => hasEnded);
    }

    public void Pass(int seconds) => World.Run(seconds * SecondMicros);

    /// <summary>Waits while the drive is idle.</summary>
    public void Run(Func<bool> done) => Assert.True(World.Run(TimeoutMicros, done), Standing());

    /// <summary>Waits while the reader makes requests, from which replicas learn that they lag.</summary>
    public void Work(Func<bool> done, int seconds = 60)
    {
        long end = World.Events.NowMicros + (seconds * SecondMicros);
        do
        {
            Assert.True(World.Events.NowMicros < end, Standing());
            Call(Reader, ChunkRequests.Nothing());
            World.Run(PollMicros);
        }
        while (!done());
    }

    public void Dispose()
    {
        World.Dispose();
        _digests.Dispose();
    }

    private string Standing() => $"it did not happen: {string.Join("; ", Machines.Select(m => m.ToString()))}";

    private void Poll()
    {
        Fleet.Refresh();
        World.Chunks!.Check();
        World.Events.After(PollMicros, Poll);
    }
}

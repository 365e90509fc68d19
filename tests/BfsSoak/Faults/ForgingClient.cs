using BfsCore;
using BfsCore.Client;
using BfsCore.Host.Clients;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsDrive.Chunks;
using BfsDrive.Protocol;
using BfsSim.Combined;
using BfsSim.Services;

namespace BfsSoak.Faults;

/// <summary>A process with a client's key. It gives a file one forged chunk of each kind, in their order.</summary>
internal sealed class ForgingClient : IClientHandler, IMessageHandler, ILoopClient
{
    private const int ChunkBytes = 20_000;

    /// <summary>It reads no receipts, so it gives its fragments this time to arrive.</summary>
    private static readonly TimeSpan s_storing = TimeSpan.FromMilliseconds(200);

    private readonly EventLoop _loop;
    private readonly UdpTransport _transport;
    private readonly BftClient _client;
    private readonly ChunkForger _forger;
    private byte[]? _result;

    private ForgingClient(EventLoop loop, UdpTransport transport, ClusterConfig config, ClientIdentity identity)
    {
        (_loop, _transport) = (loop, transport);
        _client = new BftClient(identity.Id, config, transport, new SystemEntropy(), identity.Keys, this);
        _forger = new ChunkForger(_client.PeerKeys, config.N, new SystemEntropy(), transport.Send);
        loop.AddReader(transport.Descriptor, () => transport.Receive(this));
        _client.Start(loop.Now);
        loop.AddClient(this);
        transport.Join(loop, this);
    }

    public long NextDeadlineMicros => _client.NextDeadlineMicros;

    public bool ExpectsInput => _client.ExpectsMessages;

    /// <param name="arguments">A cluster directory with a client's key, and the file's path on the drive.</param>
    public static int Run(string[] arguments)
    {
        var directory = new ClusterDirectory(arguments[0]);
        ClusterConfig config = MembershipClient.FollowAsync(directory, ClusterFile.Read(directory.ClusterFile))
            .GetAwaiter().GetResult();
        using ClientIdentity identity = ClientIdentity.Take(directory, config);
        using var loop = new EventLoop();
        using UdpTransport transport = UdpTransport.ForClient(config);
        try
        {
            new ForgingClient(loop, transport, config, identity).Spoil(arguments[1]);
            return 0;
        }
        catch (SoakFailure e)
        {
            Console.Error.WriteLine(e.Message);
            return 1;
        }
    }

    public void Tick(Instant now) => _client.Tick(now);

    public void Flush() => _transport.Flush();

    public void Completed(long tag, ReadOnlySpan<byte> result) => _result = result.ToArray();

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source)
    {
        if (!ChunkTags.IsOfChunks(message))
        {
            _client.Step(message, source);
        }
    }

    private void Spoil(string path)
    {
        FileHandle file = FileHandle.Root;
        foreach (string name in path.Split('/'))
        {
            file = ChunkRequests.FoundBy(Invoke(ChunkRequests.Lookup(file, name)));
        }
        foreach (Forgery forgery in Enum.GetValues<Forgery>())
        {
            ChunkReservation reservation = ChunkRequests.ReservedBy(Invoke(ChunkRequests.Reserve()));
            ChunkId chunk = _forger.Store(reservation, ChunkBytes, forgery);
            bool isTime = false;
            _loop.AddTimer(s_storing, () => isTime = true);
            RunUntil(() => isTime);
            Invoke(ChunkRequests.Attach(file, (int)forgery, reservation.Nanos, chunk));
        }
    }

    private byte[] Invoke(byte[] operation)
    {
        _result = null;
        RunUntil(() => _client.TryInvoke(operation, RequestKind.Durable, tag: 0));
        RunUntil(() => _result is not null);
        Errno status = ChunkRequests.StatusOf(_result!);
        return status == Errno.Ok ? _result!
            : throw new SoakFailure($"{(FileOp)BitConverter.ToUInt16(operation)} gives {status}");
    }

    private void RunUntil(Func<bool> condition)
    {
        while (!condition())
        {
            _transport.Flush();
            _loop.RunOnce();
        }
    }
}

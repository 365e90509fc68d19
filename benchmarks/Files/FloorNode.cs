using System.Buffers.Binary;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using BfsCore.State;

namespace BfsBench;

/// <summary>
/// A process of the <see cref="WriteFloor"/>. The writer hashes each 4 KB once, and sends each MiB to every replica
/// over TCP, sealed or not. A replica opens it, hashes each 4 KB, and writes it once, past the page cache.
/// </summary>
internal sealed unsafe class FloorNode(int megabytes, bool isSealed) : IDisposable
{
    private const int ChunkBytes = 1 << 20, TagBytes = 16, WarmUpChunks = 8;

    // Aligned for direct writes, with the tag behind the data.
    private readonly byte* _memory = Posix.MapMemory(ChunkBytes + TagBytes);

    // The data is no secret: only the cost matters.
    private readonly AesGcm _cipher = new(new byte[16], TagBytes);
    private readonly byte[] _nonce = new byte[12];

    private Span<byte> Chunk => new(_memory, ChunkBytes);

    private Span<byte> Record => new(_memory, ChunkBytes + (isSealed ? TagBytes : 0));

    private static int Direct => RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x10000 : 0x4000;

    /// <returns>From the first byte until all replicas have synced.</returns>
    public (double Seconds, Usage Used) Send(IPEndPoint[] replicas)
    {
        List<NetworkStream> streams = [.. replicas.Select(Connect)];
        byte[] sealedRecord = new byte[ChunkBytes + TagBytes];
        return Measure(() =>
        {
            for (int i = 0; i < megabytes; i++)
            {
                HashChunk(i);
                foreach (NetworkStream stream in streams)
                {
                    if (isSealed)
                    {
                        _cipher.Encrypt(_nonce, Chunk, sealedRecord.AsSpan(0, ChunkBytes),
                            sealedRecord.AsSpan(ChunkBytes));
                    }
                    stream.Write(isSealed ? sealedRecord : Chunk);
                }
            }
            streams.ForEach(stream => stream.ReadExactly(new byte[1]));
            streams.ForEach(stream => stream.Dispose());
        });
    }

    public (double Seconds, Usage Used) Receive(IPAddress address, string path, Action<int> onListening)
    {
        using var listener = new TcpListener(address, 0);
        listener.Start();
        onListening(((IPEndPoint)listener.LocalEndpoint).Port);
        using var stream = new NetworkStream(listener.AcceptSocket(), ownsSocket: true);
        int file = Posix.Open(path, Posix.WriteOnly | Posix.Create | Direct);
        return Measure(() =>
        {
            for (int i = 0; i < megabytes; i++)
            {
                stream.ReadExactly(Record);
                HashChunk(i, opens: isSealed);
                Posix.Write(file, Chunk);
            }
            Posix.Sync(file);
            Posix.Close(file);
            stream.WriteByte(0);
        });
    }

    public void Dispose()
    {
        _cipher.Dispose();
        Posix.UnmapMemory(_memory, ChunkBytes + TagBytes);
    }

    private static NetworkStream Connect(IPEndPoint replica)
    {
        var socket = new Socket(replica.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        socket.Connect(replica);
        return new NetworkStream(socket, ownsSocket: true);
    }

    /// <summary>Loading and compiling code is no part of the floor. It also fills the chunk.</summary>
    public void WarmUp()
    {
        new Random(1).NextBytes(Chunk);
        for (int i = 0; i < WarmUpChunks; i++)
        {
            _cipher.Encrypt(_nonce, Chunk, Chunk, new Span<byte>(_memory + ChunkBytes, TagBytes));
            HashChunk(i);
            _ = Usage.Of(Environment.ProcessId);
        }
    }

    private static (double Seconds, Usage Used) Measure(Action work)
    {
        Usage before = Usage.Of(Environment.ProcessId);
        long begin = Stopwatch.GetTimestamp();
        work();
        return (Stopwatch.GetElapsedTime(begin).TotalSeconds, Usage.Of(Environment.ProcessId) - before);
    }

    private void HashChunk(int number, bool opens = false)
    {
        BinaryPrimitives.WriteInt32LittleEndian(_nonce, number);
        if (opens)
        {
            _cipher.Decrypt(_nonce, Chunk, Record[ChunkBytes..], Chunk);
        }
        // With the code that BFS uses, which hashes several blocks at once where the processor can.
        for (int at = 0; at < ChunkBytes; at += ContentDigest.MaxContentBytes)
        {
            _ = ContentDigest.Of(Chunk.Slice(at, ContentDigest.MaxContentBytes));
        }
    }
}

using System.Net;
using System.Net.Sockets;
using BfsCore;
using BfsCore.Net.Streams;

namespace BfsSoak.Faults;

/// <summary>The TCP side of an <see cref="Intruder"/>.</summary>
internal sealed class IntruderStreams(ReplicaId id, int seed)
{
    private const int MaxRecords = 12;
    private const int LifetimeMillis = 2_000;

    private readonly Random _random = new(seed);
    private readonly List<(StreamKeys Keys, IPEndPoint Address)> _stolen = [];

    /// <summary>Greets whoever connects, and sends garbage or nothing. Null if the port is in use.</summary>
    public Socket? TryListen(IPEndPoint address)
    {
        var listening = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            listening.Bind(address);
            listening.Listen();
        }
        catch (SocketException)
        {
            listening.Dispose();
            return null;
        }
        Attempt(random =>
        {
            while (true)
            {
                Socket accepted = listening.Accept();
                byte[] bytes = new byte[StreamHandshake.GreetingBytes + (random.Next(2) * random.Next(1_000))];
                random.NextBytes(bytes);
                StreamHandshake.WriteGreeting(bytes, id.Value);
                accepted.Send(bytes, SocketFlags.None, out _);
                _ = Task.Delay(LifetimeMillis).ContinueWith(_ => accepted.Dispose(), TaskScheduler.Default);
            }
        });
        return listening;
    }

    /// <summary>Opens a stream to the replica that has chosen this key.</summary>
    public void Connect(int replica, ulong counter, ReadOnlySpan<byte> secret, IPEndPoint address)
    {
        var keys = new StreamKeys(id.Value, replica);
        keys.Use(chosenHere: false, counter, secret, nowMicros: 0);
        _stolen.Add((keys, address));
        SendRecords(keys, address);
    }

    /// <summary>With one of the keys so far, which may have been replaced.</summary>
    public void ConnectAgain()
    {
        if (_stolen.Count > 0)
        {
            (StreamKeys keys, IPEndPoint address) = _stolen[_random.Next(_stolen.Count)];
            SendRecords(keys, address);
        }
    }

    /// <summary>Authentic records with random contents, and now and then a false acknowledgment.</summary>
    private void SendRecords(StreamKeys keys, IPEndPoint address) => Attempt(random =>
    {
        using var socket = new RecordSocket(address.AddressFamily, keys);
        using var deadline = new Timer(_ => socket.Abort(), null, LifetimeMillis, Timeout.Infinite);
        socket.Connect(address);
        for (int records = random.Next(MaxRecords); records > 0; records--)
        {
            byte[] message = new byte[random.Next(1 << random.Next(18))];
            random.NextBytes(message);
            socket.Write(keys.Sealing!, (RecordProtection)random.Next(3),
                new StreamAck(random.Next(MaxRecords) == 0 ? (uint)random.Next() : 0, 0, (uint)random.Next()), message);
        }
        // What the replica sends meanwhile is never read.
        Thread.Sleep(random.Next(LifetimeMillis));
    });

    private void Attempt(Action<Random> attack)
    {
        var random = new Random(_random.Next());
        new Thread(() =>
        {
            try
            {
                attack(random);
            }
            catch (Exception e) when (e is SocketException or ObjectDisposedException or IOException)
            {
                // Refused, or over.
            }
        })
        { IsBackground = true }.Start();
    }
}

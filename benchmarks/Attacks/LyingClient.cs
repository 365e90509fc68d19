using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsSim.Attacks;

namespace BfsBench;

/// <summary>
/// A process with one client's keys that attacks, for a bounded time, the cluster that the benchmark has founded on
/// loopback.
/// </summary>
internal sealed class LyingClient : IMessageHandler
{
    /// <summary>The process exits after this time, even if the benchmark has died.</summary>
    private const int MaxSeconds = 120;

    private readonly ClientAttack _attack;
    private readonly UdpTransport _transport;

    private LyingClient(ClientAttack attack, UdpTransport transport) => (_attack, _transport) = (attack, transport);

    /// <summary>The process's entry point. It starts to attack when it reads a line.</summary>
    /// <param name="path">The cluster directory.</param>
    /// <param name="client">The index of the client whose keys it uses.</param>
    public static int Run(string path, int client, string name)
    {
        var directory = new ClusterDirectory(path);
        ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
        ClientId id = config.Clients[client].Id;
        using FileSigner signer = FileSigner.ForClient(directory, config, id);
        Task<string?> told = Task.Run(Console.ReadLine);
        Console.WriteLine("ready");
        using (var nobody = new DeafReplicas(config))
        {
            Attack(nobody.Config, until: () => told.IsCompleted);
        }
        if (told.Result is not null)
        {
            Attack(config, until: () => false);
        }
        return 0;

        void Attack(ClusterConfig target, Func<bool> until)
        {
            using UdpTransport transport = UdpTransport.ForClient(target);
            var session = new ClientSession(id, config, new KeyExchange(config, signer), new SystemEntropy());
            ClientAttack attack = BfsBench.Attack.OfClient(name, session, config,
                (to, message) => transport.SendToReplica(new ReplicaId(to), message));
            new LyingClient(attack, transport).Work(until);
        }
    }

    private void Work(Func<bool> until)
    {
        using var loop = new EventLoop();
        loop.AddReader(_transport.Descriptor, () => _transport.Receive(this));
        _attack.Begin();
        _transport.Flush();
        long started = loop.Now.MonotonicMicros, acted = 0;
        int parent = Posix.ParentProcess();
        while (!until() && Posix.ParentProcess() == parent && acted < MaxSeconds * 1000L)
        {
            WaitFor(loop, TimeSpan.FromMilliseconds(1));
            // Ticks missed while descheduled are skipped, not made up in a burst.
            long milli = (loop.Now.MonotonicMicros - started) / 1000;
            for (acted = Math.Max(acted, milli - 10); acted < milli;)
            {
                _attack.Act(++acted);
            }
            _transport.Flush();
        }
    }

    private static void WaitFor(EventLoop loop, TimeSpan time)
    {
        bool over = false;
        loop.AddTimer(time, () => over = true);
        while (!over)
        {
            loop.RunOnce();
        }
    }

    public void Receive(ReadOnlySpan<byte> message, SourceAddress source) => _attack.Hear(message);
}

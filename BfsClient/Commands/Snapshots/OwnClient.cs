using System.Diagnostics;
using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Platform;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Snapshots;

/// <summary>
/// A command as a client of the drive, where no mount can send its operations. It starts no session, so the mounts
/// keep their delegations. Its loop runs on the caller's thread, and only during a call.
/// </summary>
internal sealed class OwnClient : IDisposable
{
    /// <summary>What "bfs status" shows in place of a mount point.</summary>
    private const string Label = "(bfs snapshot)";

    private const int PauseMillis = 200;

    private static readonly TimeSpan s_sessionsTimeout = TimeSpan.FromSeconds(1);

    /// <summary>How long replicas that have just been started may take to answer.</summary>
    private static readonly TimeSpan s_startTime = TimeSpan.FromSeconds(5);

    private readonly Stack<IDisposable> _owned = new();
    private readonly EventLoop _loop;
    private readonly ClusterInvoker _cluster;
    private readonly RecallingInvoker _invoker;
    private readonly BeaconSender? _beacons;

    /// <exception cref="CommandException">No client's key is free.</exception>
    public OwnClient(ClusterDirectory directory, ClusterConfig known)
    {
        ClusterConfig config = MembershipClient.FollowAsync(directory, known).GetAwaiter().GetResult();
        try
        {
            Client = Take(directory, config);
            RunningRelay.RecordMount(directory, Client.Id, Label, "");
            FileSigner signer = Own(FileSigner.ForClient(directory, config, Client.Id));
            _loop = Own(new EventLoop());
            _cluster = new ClusterInvoker(_loop, config, Client.Id, Own(UdpTransport.ForClient(config)),
                new KeyExchange(config, signer), timeoutMicros: 0)
            {
                MembersChanged = change => MemberFiles.Keep(directory, change),
            };
            EventPump.Drain(_cluster.Supersessions, signer.Counter.SkipPast);
            _invoker = new RecallingInvoker(_cluster, CommandUser.Of(Client), () => _loop.Now.MonotonicMicros,
                _loop.AddTimer);
            _beacons = new BeaconSender(new SessionTicket(Client.Id.Value, signer), Environment.MachineName, Label);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public ClientInfo Client { get; }

    /// <exception cref="TimeoutException">The replicas do not answer in time.</exception>
    public RawReply[] Invoke(byte[][] operations, TimeSpan timeout)
    {
        // Awaiters must resume on this thread, inside the event that completes their operation.
        SynchronizationContext.SetSynchronizationContext(null);
        // Started inside the loop, which would otherwise sleep before it has sent them.
        Task<RawReply[]>? replies = null;
        _loop.Post(() => replies = Task.WhenAll(
            operations.Select(one => RawReply.InvokeAsync(_invoker, one, call: null, _cluster.Chunks))));
        bool late = false;
        _loop.AddTimer(timeout, () => late = true);
        while (replies is not { IsCompleted: true } && !late)
        {
            _loop.RunOnce();
        }
        if (_cluster.Failure is { } failure)
        {
            throw new CommandException(failure);
        }
        return replies is { IsCompleted: true }
            ? replies.GetAwaiter().GetResult() : throw new TimeoutException("the replicas do not answer");
    }

    public void Dispose()
    {
        // Otherwise the key would count as in use for a while, and the next command could not take it.
        _beacons?.End(_cluster.Members, _cluster.KeyCounter);
        while (_owned.TryPop(out IDisposable? owned))
        {
            owned.Dispose();
        }
    }

    private static DriveSessions AskForSessions(ClusterConfig config)
    {
        for (var watch = Stopwatch.StartNew(); watch.Elapsed < s_startTime; Thread.Sleep(PauseMillis))
        {
            if (SessionQuery.AskAsync(config, s_sessionsTimeout).GetAwaiter().GetResult() is { } sessions)
            {
                return sessions;
            }
        }
        throw new CommandException("the replicas do not answer; see \"bfs status\"");
    }

    private T Own<T>(T resource)
        where T : IDisposable
    {
        _owned.Push(resource);
        return resource;
    }

    /// <summary>Never a client whose key was copied to a machine that has mounted: that mount would fail.</summary>
    private ClientInfo Take(ClusterDirectory directory, ClusterConfig config)
    {
        // Those with most rights first, and then from the end, since mounts take the lowest ids.
        ClientInfo[] here = [.. ClientKeyFiles.Usable(directory, config)
            .OrderBy(c => (c.IsConfined, c.RootSquash || c.IsLimited)).ThenByDescending(c => c.Id.Value)];
        if (ClientKeyFiles.Revocation(directory, config) is { } revoked)
        {
            throw new CommandException($"{revoked}. To make this machine a client again, {MountPlaces.Invite}");
        }
        if (here.Length == 0)
        {
            throw new CommandException($"{directory.Keys}: there is no client's key that you may read. Run this as "
                + $"the user who mounts the drive, or as root. To make this machine a client, {MountPlaces.Invite}");
        }
        Directory.CreateDirectory(directory.Clients);
        DriveSessions? sessions = config.Mode == ClusterMode.NoRep ? null : AskForSessions(config);
        foreach (ClientInfo client in here)
        {
            if (sessions?.Clients.Any(session => session.Client == client.Id && session.IsMounted) != true
                && ProcessLock.TryTake(directory.ClientLock(client.Id)) is { } held)
            {
                Own(held);
                return client;
            }
        }
        throw new CommandException("no mount of this release runs here, and every client whose key is here is in use "
            + "(bfs sessions names them). Run this where the drive is mounted, or mount it again");
    }
}

using BfsCore.Client;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;

namespace BfsCore.Host.Clients;

/// <summary>
/// Detects that a client's key has signed something later than this process has: on another machine, or before this one
/// was restored from a snapshot. The replicas then ignore this process for good. That takes a weak certificate.
/// </summary>
/// <param name="superseded">Called once, on the loop, with the counter that a new session has to exceed.</param>
internal sealed class KeyWatch(EventLoop loop, BftClient client, Action<ulong> superseded)
{
    private const long StalledMicros = 500_000;

    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(1.9);

    private Task<ulong>? _asking;

    /// <summary>The error message, with its remedy.</summary>
    public static string Explain(ClientId id) => $"the key of client {id.Value} was used on another machine, or this "
        + "machine was restored from a snapshot. Give each machine its own key (bfs client add); then connect or mount "
        + "again, which takes the key back";

    /// <summary>The same for a counter that may be of the next holder of the place.</summary>
    public static string Explain(ClientId id, ulong own, ulong later) =>
        ClientCounters.MarkOf(own) == ClientCounters.MarkOf(later) ? Explain(id)
            : $"{ClientKeyFiles.RevocationOf(id)}, and another machine has its number now";

    public void Start() => loop.AddTimer(s_interval, Check);

    private void Check()
    {
        // Compared with the present counter: this client may have changed its keys since it asked.
        ulong counter = _asking is { IsCompletedSuccessfully: true } asked ? asked.Result : 0;
        if (counter > client.KeyCounter || client.IsOvertaken)
        {
            superseded(Math.Max(counter, client.KeyCounter));
            return;
        }
        if (_asking is not { IsCompleted: false })
        {
            (ClusterConfig members, ulong own) = (client.Members, client.KeyCounter);
            _asking = members.Mode != ClusterMode.NoRep && client.HasWaited(StalledMicros)
                ? Task.Run(() => SignedCounter.FindLaterAsync(members, client.Id, own, s_timeout)) : null;
        }
        Start();
    }
}

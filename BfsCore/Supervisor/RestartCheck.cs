using System.Net;
using System.Net.Sockets;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;
using BfsCore.Membership;
using BfsCore.Messages.Members;
using BfsCore.Net;
using BfsCore.Net.Datagrams;
using BfsCore.Storage.Image;
using Microsoft.Extensions.Logging;

namespace BfsCore.Supervisor;

/// <summary>
/// Checks that a replica would come back if it were stopped now. A recovery rereads the configuration, and would
/// otherwise carry a mistake in it to one replica after another.
///
/// Once the replica has started with a configuration, the state's files have no say against it: an intruder in the
/// replica writes those, and could get all its recoveries refused.
/// </summary>
/// <param name="readsKey">
/// The replica reads its private key at each start. Otherwise only the key holder may read it.
/// </param>
internal sealed class RestartCheck(ClusterDirectory directory, ReplicaId id, ClusterConfig founded, bool readsKey)
{
    /// <summary>Replicas may differ in these.</summary>
    private static readonly string[] s_localFields =
        ["watchdogSeconds", "recoveryAlarmSeconds", "scrubPagesPerSecond", "scrubHours", "transferMegabytesPerSecond"];

    /// <summary>The configuration that the replica runs with, plus the membership changes seen since.</summary>
    private ClusterConfig _running = founded;

    /// <summary>The state has fitted <see cref="_running"/>, because the replica has started with it.</summary>
    private bool _hasFitted;

    /// <summary>The state's files no longer fit the configuration that the replica started with.</summary>
    public bool StateWasAltered =>
        _hasFitted && new StateFiles(directory.Replica(id)).FirstMismatch(_running) is not null;

    /// <summary>Whether the replica has another address there than at its last start or check.</summary>
    public bool HasMovedIn(ClusterConfig config) => MemberChain.Moved(_running, config).Any(moved => moved.Id == id);

    /// <summary>Starts the replica, and notes the configuration that it has read.</summary>
    public async Task ObserveStartAsync(Func<Task> start)
    {
        // The next check reports a damaged file.
        ClusterConfig? before = ClusterFile.TryRead(directory.ClusterFile);
        await start().ConfigureAwait(false);
        ClusterConfig? after = ClusterFile.TryRead(directory.ClusterFile);
        // If the file was edited meanwhile, nobody knows which version the replica has read.
        _hasFitted = before is not null && after is not null
            && !ClusterFile.ChangedFields(before.Founding, after.Founding).Any();
        _running = after ?? _running;
    }

    /// <summary>While the replica is stopped: undoes changes to the state's copy of the cluster file.</summary>
    public void RestoreCopy(ILogger logger)
    {
        if (_hasFitted)
        {
            new StateConfig(directory, id).Record(_running, logger);
        }
    }

    /// <returns>The configuration that the replica would start with.</returns>
    /// <exception cref="MonitorException">It would not start, or would not fit the others.</exception>
    public async Task<ClusterConfig> RunAsync()
    {
        try
        {
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            var state = new StateConfig(directory, id);
            string? change = FirstChange(config);
            string? problem = _hasFitted && change is null ? state.UnusableEdit(config, _running.Founding)
                : await state.FirstProblemAsync(config).ConfigureAwait(false) ?? change;
            problem ??= KeyProblem(config) ?? await FirstUnknownNameAsync(config).ConfigureAwait(false);
            if (problem is not null)
            {
                throw new MonitorException(problem);
            }
            // Throws if the replica could not bind: a running one keeps its socket after its address is removed.
            _ = await Task.Run(() => new ReplicaEndPoints(config, id)).ConfigureAwait(false);
            return _running = config;
        }
        catch (Exception e) when (e is ClusterFileException or IOException or UnauthorizedAccessException
            or TransportException)
        {
            throw new MonitorException(e.Message);
        }
    }

    private string? FirstChange(ClusterConfig config)
    {
        if (ClusterFile.ChangedFields(_running.Founding, config.Founding).Except(s_localFields).ToArray()
            is { Length: > 0 } fields)
        {
            return $"{directory.ClusterFile} has changed since replica {id.Value} was started "
                + $"({string.Join(", ", fields)}); undo that, or stop all replicas and start them again";
        }
        if (config.Changes.Count < _running.Changes.Count)
        {
            return $"{directory.Members} has lost changes since replica {id.Value} was started; copy it from another "
                + "machine of the cluster";
        }
        return config.Replicas[id.Value].PublicKey.Span.SequenceEqual(_running.Replicas[id.Value].PublicKey.Span)
            ? null : $"replica {id.Value} has been replaced; stop it: bfs replica stop {id.Value}";
    }

    private string? KeyProblem(ClusterConfig config)
    {
        string path = directory.ReplicaKey(id);
        if (!File.Exists(path))
        {
            return $"{path}: no such key file; put it back";
        }
        if (readsKey)
        {
            _ = KeyFiles.Read(path, config.Replicas[id.Value].PublicKey.Span);
        }
        return null;
    }

    /// <summary>A running replica caches addresses. A new process must resolve its own and those of a quorum.</summary>
    private async Task<string?> FirstUnknownNameAsync(ClusterConfig config)
    {
        bool[] known = await Task.WhenAll(config.Replicas.Select(r => ResolvesAsync(r.Host))).ConfigureAwait(false);
        known[id.Value] |= config.Replicas[id.Value].Listen is not null;
        return known[id.Value] && known.Count(resolves => resolves) >= config.Quorum ? null
            : "these names do not resolve here: "
                + string.Join(", ", config.Replicas.Where(r => !known[r.Id.Value]).Select(r => r.Host).Distinct())
                + "; repair DNS or /etc/hosts";
    }

    /// <summary>Asks the resolver itself: a new process does not have this one's last known addresses.</summary>
    private static async Task<bool> ResolvesAsync(string host)
    {
        try
        {
            return IPAddress.TryParse(host, out _)
                || (await Dns.GetHostAddressesAsync(host).WaitAsync(HostName.FirstLookupTimeout).ConfigureAwait(false))
                    .Length > 0;
        }
        catch (Exception e) when (e is SocketException or ArgumentException or TimeoutException)
        {
            return false;
        }
    }
}

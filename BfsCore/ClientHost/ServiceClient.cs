using System.Diagnostics;
using BfsCore.Hosting.Clients;

namespace BfsCore.Hosting;

/// <summary>
/// Invokes operations of a replicated service. One of these serves any number of callers on any threads; what they ask
/// at the same time is ordered by the replicas as they please.
/// </summary>
public sealed class ServiceClient : IAsyncDisposable
{
    private static readonly TimeSpan ConnectPatience = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan AnswerPatience = TimeSpan.FromMilliseconds(500);

    private readonly ClientIdentity _identity;
    private readonly ClientLoop _loop;

    private ServiceClient(ClientIdentity identity, ClientLoop loop) => (_identity, _loop) = (identity, loop);

    /// <summary>
    /// Which of the cluster's clients this is: what services see in <see cref="OperationContext.Client"/>.
    /// </summary>
    public ClientId Id => _identity.Id;

    /// <summary>Joins a cluster as one of its clients, and waits until enough replicas answer.</summary>
    /// <param name="directory">The cluster's directory, with the cluster file and a client's key.</param>
    /// <exception cref="ClusterFileException">There is no such cluster, or no client's key is free.</exception>
    /// <exception cref="TimeoutException">Too few replicas answer within 30 seconds.</exception>
    public static async Task<ServiceClient> ConnectAsync(string directory, CancellationToken cancellation = default)
    {
        var cluster = new ClusterDirectory(directory);
        ClusterConfig config = ClusterFile.Read(cluster.ClusterFile);
        config = await AwaitQuorumAsync(cluster, config, cancellation).ConfigureAwait(false);
        ClientIdentity identity = ClientIdentity.Take(cluster, config);
        try
        {
            return new ServiceClient(identity, new ClientLoop(cluster, config, identity));
        }
        catch
        {
            identity.Dispose();
            throw;
        }
    }

    /// <summary>Has the replicas execute an operation, once.</summary>
    /// <param name="operation">
    /// At most <see cref="Limits.MaxOperationBytes"/>; not to be changed before the result is there.
    /// </param>
    /// <param name="cancellation">
    /// Ends the waiting. The operation may be executed all the same, now or later: what was sent cannot be called back.
    /// </param>
    /// <returns>Its result, which enough replicas agree on.</returns>
    public Task<byte[]> InvokeAsync(ReadOnlyMemory<byte> operation, CancellationToken cancellation = default) =>
        _loop.InvokeAsync(operation, readOnly: false, cancellation);

    /// <summary>
    /// The same for an operation that changes nothing: the replicas answer at once, without agreeing on an order first.
    /// Sees whatever was completed before it was invoked.
    /// </summary>
    /// <param name="operation">
    /// One that the service takes as read-only; others are executed too, and take longer.
    /// </param>
    /// <param name="cancellation">Ends the waiting.</param>
    public Task<byte[]> QueryAsync(ReadOnlyMemory<byte> operation, CancellationToken cancellation = default) =>
        _loop.InvokeAsync(operation, readOnly: true, cancellation);

    /// <summary>Leaves the cluster; whoever still waits gets an <see cref="ObjectDisposedException"/>.</summary>
    public async ValueTask DisposeAsync()
    {
        await _loop.DisposeAsync().ConfigureAwait(false);
        _identity.Dispose();
    }

    /// <returns>The members, which may have changed while this machine was away.</returns>
    private static async Task<ClusterConfig> AwaitQuorumAsync(ClusterDirectory directory, ClusterConfig config,
        CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            MonitorAnswer?[] answers = await MonitorClient.AskAllAsync(config, AnswerPatience).ConfigureAwait(false);
            cancellation.ThrowIfCancellationRequested();
            if (answers.Count(answer => answer is not null) >= config.Quorum)
            {
                return config;
            }
            if (watch.Elapsed > ConnectPatience)
            {
                string silent = string.Join(", ", config.Replicas.Where((_, i) => answers[i] is null)
                    .Select(replica => $"{replica.Id.Value} ({replica.Host}:{replica.Port})"));
                throw new TimeoutException(
                    $"{config.Quorum} of the {config.N} replicas of {directory.Path} must answer, and "
                    + $"there is no answer from {silent}; are they running?");
            }
            await Task.Delay(AnswerPatience / 5, cancellation).ConfigureAwait(false);
            config = await MembershipClient.FollowAsync(directory, config).ConfigureAwait(false);
        }
    }
}

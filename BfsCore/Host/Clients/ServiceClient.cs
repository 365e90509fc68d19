using System.Diagnostics;
using BfsCore.Host.Clients;
using BfsCore.Membership;
using BfsCore.Messages;
using BfsCore.Net.Calls;

namespace BfsCore.Hosting;

/// <summary>
/// Invokes operations of a replicated service. One instance serves any number of callers on any threads; the replicas
/// execute concurrent operations in any order.
/// </summary>
public sealed class ServiceClient : IAsyncDisposable
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromMilliseconds(500);

    private readonly ClientIdentity _identity;
    private readonly ClientLoop _loop;

    private ServiceClient(ClientIdentity identity, ClientLoop loop) => (_identity, _loop) = (identity, loop);

    /// <summary>
    /// Which of the cluster's clients this is: what services see in <see cref="OperationContext.Client"/>.
    /// </summary>
    public ClientId Id => _identity.Id;

    /// <summary>
    /// How often this client has detected that a power failure of the replicas undid operations of its own that had
    /// completed and were not durable. Read it before a series of operations and after the
    /// <see cref="InvokeDurableAsync"/> that ends the series: if it is unchanged, all of them are durable.
    /// </summary>
    /// <remarks>One loss may count more than once.</remarks>
    public long LossesDetected => _loop.LossesDetected;

    /// <summary>Joins a cluster as one of its clients, and waits until enough replicas answer.</summary>
    /// <param name="directory">The cluster's directory, with the cluster file and a client's key.</param>
    /// <exception cref="ClusterFileException">There is no such cluster, or no client's key is free.</exception>
    /// <exception cref="TimeoutException">Too few replicas answer within 30 seconds.</exception>
    public static async Task<ServiceClient> ConnectAsync(string directory, CancellationToken cancellation = default)
    {
        var cluster = new ClusterDirectory(directory);
        ClusterConfig config = ClusterFile.Read(cluster.ClusterFile);
        config = await AwaitQuorumAsync(cluster, config, cancellation).ConfigureAwait(false);
        if (RegistryFiles.MayBeOutdated(cluster, config))
        {
            config = await MembershipClient.FollowAsync(cluster, config).ConfigureAwait(false);
        }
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
    /// At most <see cref="Limits.MaxOperationBytes"/>; must not change until the result arrives.
    /// </param>
    /// <param name="cancellation">
    /// Cancels the wait. The operation may still be executed: a request cannot be recalled.
    /// </param>
    /// <returns>Its result, which enough replicas agree on.</returns>
    public Task<byte[]> InvokeAsync(ReadOnlyMemory<byte> operation, CancellationToken cancellation = default) =>
        _loop.InvokeAsync(operation, RequestKind.Ordered, cancellation);

    /// <summary>
    /// Like <see cref="InvokeAsync"/>, but completes only when the operation, and every operation executed before it,
    /// will survive a power failure of all replicas. <see cref="LossesDetected"/> shows whether an earlier failure
    /// has already undone some.
    /// </summary>
    /// <inheritdoc cref="InvokeAsync"/>
    public Task<byte[]> InvokeDurableAsync(ReadOnlyMemory<byte> operation, CancellationToken cancellation = default) =>
        _loop.InvokeAsync(operation, RequestKind.Durable, cancellation);

    /// <summary>
    /// Executes an operation that changes nothing: the replicas answer at once, without agreeing on an order first.
    /// Sees whatever was completed before it was invoked.
    /// </summary>
    /// <param name="operation">
    /// One that the service takes as read-only; others are executed too, and take longer.
    /// </param>
    /// <param name="cancellation">Cancels the wait.</param>
    public Task<byte[]> QueryAsync(ReadOnlyMemory<byte> operation, CancellationToken cancellation = default) =>
        _loop.InvokeAsync(operation, RequestKind.ReadOnly, cancellation);

    /// <summary>Leaves the cluster; calls in flight fail with an <see cref="ObjectDisposedException"/>.</summary>
    public async ValueTask DisposeAsync()
    {
        await _loop.DisposeAsync().ConfigureAwait(false);
        _identity.Dispose();
    }

    /// <returns>The members, which may have changed while this machine was offline.</returns>
    private static async Task<ClusterConfig> AwaitQuorumAsync(ClusterDirectory directory, ClusterConfig config,
        CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            MonitorAnswer?[] answers = await MonitorClient.AskAllAsync(config, AnswerTimeout).ConfigureAwait(false);
            cancellation.ThrowIfCancellationRequested();
            if (answers.Count(answer => answer is not null) >= config.Quorum)
            {
                return config;
            }
            if (watch.Elapsed > ConnectTimeout)
            {
                string silent = string.Join(", ", config.Replicas.Where((_, i) => answers[i] is null)
                    .Select(replica => $"{replica.Id.Value} ({replica.Host}:{replica.Port})"));
                throw new TimeoutException(
                    $"{config.Quorum} of the {config.N} replicas of {directory.Path} must answer, and "
                    + $"there is no answer from {silent}; are they running?");
            }
            await Task.Delay(AnswerTimeout / 5, cancellation).ConfigureAwait(false);
            config = await MembershipClient.FollowAsync(directory, config).ConfigureAwait(false);
        }
    }
}

using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Supervisor;
using BfsHosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace BfsTests.Library;

/// <summary>Replicas of a service in application hosts, all in this process, and a client with many callers.</summary>
public sealed class HostedReplicaTests : IAsyncLifetime
{
    private const int Replicas = 4;

    private static readonly byte[] s_add = [1];
    private static readonly byte[] s_read = [];

    private readonly TempDirectory _directory = new();
    private readonly List<IHost> _hosts = [];
    private readonly ConcurrentQueue<string> _logged = new();

    private string Cluster => _directory.File("cluster");

    public async ValueTask InitializeAsync()
    {
        for (int i = 0; i < Replicas; i++)
        {
            _hosts.Add(NewHost(i));
        }
        await Task.WhenAll(_hosts.Select(host => host.StartAsync()));
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_hosts.Select(host => host.StopAsync()));
        _hosts.ForEach(host => host.Dispose());
        _directory.Dispose();
    }

    private IHost NewHost(int id)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(new HostApplicationBuilderSettings
        {
            Args = ["--Replica:Cluster", Cluster, "--Replica:Id", $"{id}", "--Replica:CreateCluster", "true"],
        });
        builder.Logging.AddProvider(new Recorder(_logged));
        builder.Services.AddSingleton(new Step(3));
        builder.Services.AddReplica<Counter>(builder.Configuration.GetSection("Replica"));
        return builder.Build();
    }

    [Fact]
    public async Task Many_callers_are_served_and_a_host_that_starts_again_goes_on()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        var results = new ConcurrentBag<long>();
        await Task.WhenAll(Enumerable.Range(0, 200)
            .Select(async _ => results.Add(Read(await client.InvokeAsync(s_add)))));
        // Each was executed once.
        Assert.Equal(Enumerable.Range(1, 200).Select(i => 3L * i), results.Order());
        Assert.Equal(600, Read(await client.QueryAsync(s_read)));

        await _hosts[2].StopAsync();
        Assert.Equal(603, Read(await client.InvokeAsync(s_add)));
        _hosts[2].Dispose();
        _hosts[2] = NewHost(2);
        await _hosts[2].StartAsync();
        Assert.Equal(606, Read(await client.InvokeAsync(s_add)));
        Assert.Contains(_logged, line => line.Contains("replica 2 of 4 runs", StringComparison.Ordinal));
        Assert.Contains(_logged, line => line.Contains("state and log are saved", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Each_replica_counts_what_it_executes()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        for (int i = 0; i < 5; i++)
        {
            await client.InvokeAsync(s_add);
        }
        Dictionary<int, long> executed = [];
        Assert.True(SpinWait.SpinUntil(() =>
        {
            executed = Measure("bfs.replica.operations");
            return executed.Count == Replicas && executed.Values.All(count => count >= 5);
        }, TimeSpan.FromMinutes(1)), string.Join(", ", executed));
    }

    [Fact]
    public async Task A_replica_recovers_in_its_host_and_the_state_is_kept()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        Assert.Equal(3, Read(await client.InvokeAsync(s_add)));
        MonitorLine? line = await TellAsync(1, new MonitorCommand { Command = MonitorCommand.Recover });
        Assert.Null(line?.Error);
        Assert.Equal((1, "recovered"), (line?.Record?.Replica, line?.Record?.Outcome));
        Assert.Equal(6, Read(await client.InvokeAsync(s_add)));
    }

    [Fact]
    public async Task A_host_ends_whose_replica_was_stopped()
    {
        Assert.True((await TellAsync(3, new MonitorCommand { Command = MonitorCommand.Stop }))?.Done);
        await _hosts[3].WaitForShutdownAsync().WaitAsync(TimeSpan.FromMinutes(1));
    }

    [Fact]
    public async Task A_caller_can_cancel_its_wait()
    {
        await using ServiceClient client = await ServiceClient.ConnectAsync(Cluster);
        await Task.WhenAll(_hosts.Select(host => host.StopAsync()));
        using var cancellation = new CancellationTokenSource(TimeSpan.FromMilliseconds(100));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => client.InvokeAsync(s_add, cancellation.Token));
        Task<byte[]> waiting = client.InvokeAsync(s_add);
        await client.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => waiting);
        await Assert.ThrowsAsync<ObjectDisposedException>(() => client.InvokeAsync(s_add));
        await Assert.ThrowsAsync<ArgumentException>(() => client.InvokeAsync(new byte[Limits.MaxOperationBytes + 1]));
    }

    [Fact]
    public async Task Another_service_does_not_take_the_state_for_its_own()
    {
        await _hosts[1].StopAsync();
        ReplicaStartException refused = await Assert.ThrowsAsync<ReplicaStartException>(
            () => ReplicaHost.RunAsync(Cluster, 1, new BfsSim.Services.KeyValueService()));
        Assert.Contains("is the state of Counter, not of KeyValueService", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_host_does_not_start_without_its_replica()
    {
        using IHost second = NewHost(1);
        ReplicaStartException refused = await Assert.ThrowsAsync<ReplicaStartException>(() => second.StartAsync());
        Assert.Contains("runs in this process already", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Options_that_are_missing_are_named()
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddReplica<Counter>(options => options.Id = 0);
        using IHost host = builder.Build();
        OptionsValidationException wrong =
            await Assert.ThrowsAsync<OptionsValidationException>(() => host.StartAsync());
        Assert.Contains("name the cluster's directory", wrong.Message, StringComparison.Ordinal);
    }

    private static long Read(byte[] result) => BinaryPrimitives.ReadInt64LittleEndian(result);

    private Task<MonitorLine?> TellAsync(int replica, MonitorCommand command) =>
        MonitorConnection.SendAsync(new ClusterDirectory(Cluster).MonitorSocket(new ReplicaId(replica)), command,
            _ => { });

    /// <summary>What an instrument has for each replica.</summary>
    private static Dictionary<int, long> Measure(string instrument)
    {
        var values = new Dictionary<int, long>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (found, self) =>
        {
            if (found.Meter.Name == ReplicaHost.MeterName && found.Name == instrument)
            {
                self.EnableMeasurementEvents(found);
            }
        };
        listener.SetMeasurementEventCallback<long>((_, value, tags, _) => values[(int)tags[0].Value!] = value);
        listener.Start();
        listener.RecordObservableInstruments();
        return values;
    }

    /// <summary>What a service needs of its host.</summary>
    private sealed record Step(long Value);

    private sealed class Counter(Step step) : ReplicatedService
    {
        protected override bool IsReadOnly(ReadOnlySpan<byte> operation) => operation.Length == 0;

        protected override int Execute(in OperationContext context, ReadOnlySpan<byte> operation, Span<byte> result)
        {
            if (operation.Length > 0)
            {
                State.Modify<long>(0) += step.Value;
            }
            BinaryPrimitives.WriteInt64LittleEndian(result, State.Get<long>(0));
            return sizeof(long);
        }
    }

    private sealed class Recorder(ConcurrentQueue<string> lines) : ILoggerProvider, ILogger
    {
        public ILogger CreateLogger(string categoryName) => this;

        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) => lines.Enqueue(formatter(state, exception));

        public void Dispose()
        {
            // The lines belong to the test.
        }
    }
}

using BfsCore;
using BfsCore.Host;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using Microsoft.Extensions.Logging;
using static BfsTests.Chain.TestChain;

namespace BfsTests.Chain;

/// <summary>What a replica's log says about the chain.</summary>
public sealed class ChangeWatchTests
{
    [Fact]
    public void An_acceptance_that_stays_undone_is_logged_once()
    {
        ClusterConfig invited = Found(Board(1, Ann)).Make(Invitation(), Ann);
        ClusterConfig applied = invited.Make(ChangeOf.Acceptance(Invitation(), Key(Joiner)), Invited, Joiner);
        var log = new Lines();
        var watch = new ChangeWatch(new ClusterDirectory("unused"), new ReplicaId(0), applied, log);
        void Pass(int seconds, ClusterConfig inForce) =>
            Enumerable.Range(0, seconds).ToList().ForEach(_ => watch.ReportLostAcceptance(applied, inForce));

        Pass(10, invited);
        Pass(100, applied);
        Assert.Empty(log);
        Pass(100, invited);
        Assert.Contains($"member {Spare} joined is not in force", Assert.Single(log), StringComparison.Ordinal);
    }

    private sealed class Lines : List<string>, ILogger
    {
        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter) => Add(formatter(state, exception));
    }
}

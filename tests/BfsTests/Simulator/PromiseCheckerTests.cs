using BfsCore;
using BfsCore.Messages;
using BfsSim;
using BfsSim.Combined;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Simulator;

/// <summary>The checker of the combined simulation reports broken promises, and nothing else.</summary>
public sealed class PromiseCheckerTests
{
    private static readonly ClientId s_client = new(Limits.FirstClientId);

    private readonly Ledger _ledger = new();
    private readonly PromiseChecker _checker;

    public PromiseCheckerTests() => _checker = new PromiseChecker(_ledger, files: false);

    [Fact]
    public void An_operation_undone_without_a_power_failure_is_a_violation()
    {
        Complete(_ledger.Root);
        AssertReports("had completed", () => Complete(_ledger.Root));
    }

    [Fact]
    public void A_power_failure_undoes_nothing_durable()
    {
        Complete(_ledger.Root, RequestKind.Durable);
        _checker.AllowUndoing();
        AssertReports("was acknowledged as durable", () => Complete(_ledger.Root));
    }

    [Fact]
    public void A_durable_operation_must_not_hide_a_loss()
    {
        Complete(_ledger.Root);
        _checker.AllowUndoing();
        AssertReports("was not told", () => Complete(_ledger.Root, RequestKind.Durable));
    }

    [Fact]
    public void A_loss_that_is_reported_is_allowed()
    {
        Complete(_ledger.Root);
        _checker.AllowUndoing();
        _checker.LossReported(s_client);
        LedgerEntry last = Complete(_ledger.Root, RequestKind.Durable);
        _checker.CheckEnd(last);
        Assert.Same(last, _checker.Durable);
    }

    [Fact]
    public void A_falsely_reported_loss_is_a_violation()
    {
        LedgerEntry first = Complete(_ledger.Root);
        _checker.AllowUndoing();
        _checker.LossReported(s_client);
        AssertReports("none of its operations is lost", () => _checker.CheckEnd(Complete(first)));
    }

    [Fact]
    public void A_revoked_client_gets_nothing_executed()
    {
        _checker.RevocationConfirmed(s_client);
        AssertReports("revocation", () => Complete(_ledger.Root));
    }

    private static void AssertReports(string violation, Action action) =>
        Assert.Contains(violation, Assert.Throws<SimulationException>(action).Message, StringComparison.Ordinal);

    /// <summary>The client's next operation is executed right after <paramref name="parent"/>.</summary>
    private LedgerEntry Complete(LedgerEntry parent, RequestKind kind = RequestKind.Ordered)
    {
        Call call = _checker.Invoke(s_client, [], kind);
        var context = new ExecutionContext(s_client, call.Number, ReadOnly: false) { Version = ProtocolVersion.Latest };
        LedgerEntry entry = _ledger.Append(parent, context, call.Number, [], []);
        _checker.Executed(entry);
        _ledger.NoteResult(entry, s_client, call.Number, []);
        return _checker.Completed(call, BitConverter.GetBytes(entry.Id))!;
    }
}

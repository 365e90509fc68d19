using BfsBench.Protocols;
using BfsBench.Protocols.Zyzzyva;
using BfsCore;
using BfsSim.Checkers;

namespace BfsTests.Protocols;

public sealed class ZyzzyvaTests
{
    private static readonly Protocol Zyzzyva = Protocol.Named("Zyzzyva");

    [Fact]
    public void A_request_takes_three_message_delays_and_five_without_a_backup()
    {
        Assert.Equal(3, ProtocolCounts.PerOperation(Zyzzyva).Delays);
        Assert.Equal(5, ProtocolCounts.PerOperation(Zyzzyva, crashed: 1 << 3).Delays);
    }

    [Fact]
    public void Zyzzyva_is_linearizable_under_crashes_loss_and_view_changes() => Assert.All(Scenario.Seeds(10), seed =>
    {
        using var scenario = new Scenario(Zyzzyva, Scenario.Lossy, seed);
        scenario.CutOffInTurns(outages: 4, withinMicros: 200_000);
        scenario.CrashWithin(300_000, scenario.Random.Below(2));

        Assert.True(scenario.RunClients(8));
        Assert.True(scenario.IsLinearizable);
    });

    [Fact]
    public void A_request_completed_on_the_fast_path_survives_a_crash_of_the_primary()
    {
        using var scenario = new Scenario(Zyzzyva, new Conditions(), seed: 1);
        scenario.Await(scenario.Simulation.Invoke(0, Scenario.Append("a")));
        scenario.Simulation.Nodes[0].Crash();

        byte[] result = scenario.Await(scenario.Simulation.Invoke(0, Scenario.Append("b")));

        Assert.Equal("ab", Scenario.Text(result.AsSpan(1)));
    }

    [Fact]
    public void A_primary_that_equivocates_is_replaced()
    {
        using Scenario scenario = WithLiar(showsCertificate: false, seed: 1);
        // Without its responses there is no certificate, and no request completes in its view.
        scenario.Lose(Messages.Codec, (from, _, message) => from == 0 && message is not Ordered);

        Assert.True(scenario.RunClients(2));
        Assert.True(scenario.IsLinearizable);
    }

    /// <summary>
    /// The first scenario of Abraham and others, with views and replicas numbered from 0. In view 0 the liar orders a
    /// for replicas 1 and 2, and b for replica 3, and only it learns a's commit certificate. In view 1 it reports b,
    /// which completes on the fast path. In view 2 it shows the certificate, and a replaces b.
    /// </summary>
    [Theory]
    [InlineData(true, "a")]
    [InlineData(false, "ba")]
    public void An_old_commit_certificate_undoes_a_completed_request(bool showsCertificate, string resultOfA) =>
        Assert.All(Scenario.Seeds(3), seed =>
        {
            const int clientOfA = 4;
            using Scenario scenario = WithLiar(showsCertificate, seed);
            HistoryEntry a = scenario.Simulation.Invoke(0, Scenario.Append("a"));
            HistoryEntry b = scenario.Simulation.Invoke(1, Scenario.Append("b"));
            scenario.Lose(Messages.Codec, (from, to, message) => message switch
            {
                // Each new primary has to use the liar's VIEW-CHANGE.
                Signed<ViewChange> change => (change.Body.View, from, to) is (1, 2, 1) or (2, 1, 2),
                // Only the liar hears a's client until b is complete. Then primary 1 misses a, and is accused.
                Commit or Signed<Request> when from == clientOfA && b.Result is null => to != 0,
                Signed<Request> when from == clientOfA => to == 1,
                ConfirmReq => to == 1,
                _ => false,
            });

            Assert.Equal("b", Scenario.Text(scenario.Await(b).AsSpan(1)));
            Assert.Equal(["b", "b", "b"], Enumerable.Range(1, 3).Select(scenario.Executed));
            Assert.Equal(resultOfA, Scenario.Text(scenario.Await(a).AsSpan(1)));
            Assert.Equal([resultOfA, resultOfA, resultOfA], Enumerable.Range(1, 3).Select(scenario.Executed));
            Assert.Equal(!showsCertificate, scenario.IsLinearizable);
        });

    private static Scenario WithLiar(bool showsCertificate, int seed) => new(Zyzzyva with
    {
        NewReplica = context => context.Self == 0 ? new Liar(context, showsCertificate) : new ZyzzyvaReplica(context),
    }, new Conditions { Clients = 2, DelaySpreadMicros = 1_000 }, seed);

    /// <summary>The primary of view 0. It has no key but its own, and follows the protocol in nothing.</summary>
    private sealed class Liar(NodeContext context, bool showsCertificate) : Node(context, Messages.Codec)
    {
        private readonly Signatures _signatures = new(context.Self, context.Keys);
        private readonly BfsBench.Protocols.Executor _executor = new(context);
        private readonly SortedList<int, Signed<Request>> _requests = [];
        private Signed<SpecResponse>[] _certificate = [];
        private long _view;

        private Signed<Request> A => _requests.Values[0];

        private Signed<Request> B => _requests.Values[1];

        protected override void Receive(int from, object message)
        {
            switch (message)
            {
                case Signed<Request> request when _requests.TryAdd(request.Signer, request) && _requests.Count == 2:
                    Send(1, OrderedFirst(A));
                    Send(2, OrderedFirst(A));
                    Send(3, OrderedFirst(B));
                    RespondAsFirst(A);
                    break;
                case Commit commit when _view == 0:
                    _certificate = commit.Certificate;
                    break;
                case Signed<ViewChange> { Body: var change } when change.View > _view:
                    _view = change.View;
                    bool shows = showsCertificate && _view == 2;
                    SendToOthers(_signatures.Sign(
                        change with { Certificate = shows ? _certificate : [], Log = [CommandOf(shows ? A : B)] }));
                    RespondAsFirst(shows ? A : B);
                    break;
            }
        }

        private static Command CommandOf(Signed<Request> request) => new(request.Body, TimeNanos: 0);

        private static Digest HistoryOf(Signed<Request> request) => Log.Extend(default, CommandOf(request));

        private Ordered OrderedFirst(Signed<Request> request) => new(
            _signatures.Sign(new OrderReq(0, 1, HistoryOf(request), Codec.DigestOf(request.Body), 0)), request);

        private void RespondAsFirst(Signed<Request> request)
        {
            _executor.Reset();
            Reply reply = _executor.Execute(CommandOf(request));
            var response =
                new SpecResponse(_view, 1, HistoryOf(request), Codec.DigestOf(reply), reply.Client, reply.Timestamp);
            Send(reply.Client, new Response(_signatures.Sign(response), reply.Result, []));
        }
    }
}

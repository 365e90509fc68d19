using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Messages;
using BfsCore.Messages.Misbehavior;

namespace BfsCore.Engine.Clients;

/// <summary>Stores the clients' accusations, and gives them to the operator with this replica's own.</summary>
internal sealed class Testifier(ReplicaCore core, StateMachine machine)
{
    /// <summary>Correct clients report once a second.</summary>
    private const long ReportIntervalMicros = 250_000;

    private readonly AccusationTally[] _ofClients = [.. core.Config.Clients.Select(_ => new AccusationTally(core.N))];
    private readonly (ulong Session, long Serial, long NextMicros)[] _lastReports =
        new (ulong, long, long)[core.Config.Clients.Count];

    public void OnReport(ReadOnlySpan<byte> message)
    {
        if (!ClientReport.TryParse(message, out ClientReport report))
        {
            core.Inbox.Drop(DropReason.Malformed);
            return;
        }
        int client = core.Config.ClientIndex(report.Client);
        if (FindFault(report, client) is { } reason)
        {
            core.Inbox.Drop(reason, report.Client);
            return;
        }
        if (!core.Keys.IsOfHolder(client, _lastReports[client].Session))
        {
            _ofClients[client] = new AccusationTally(core.N);
        }
        _lastReports[client] = (core.Keys.ClientSession(client), report.Serial, core.NowMicros + ReportIntervalMicros);
        foreach (Claim claim in ClaimCodec.ReadAll(report.Claims, core.N, core.Clock.Now.WallNanos))
        {
            _ofClients[client].Set(claim.Accusation);
        }
    }

    /// <summary>
    /// Its own claims come first, then the clients' in turns: an answer has limited room, and a client with many claims
    /// must not displace the others'. A revoked client's are left out.
    /// </summary>
    public ReplicaTestimony Testify(long nowNanos)
    {
        IEnumerable<Claim> relayed = core.Peers.Applied.Clients.Zip(_ofClients)
            .Where((pair, i) => pair.Second.Changes > 0 && !pair.First.IsRevoked
                && core.Keys.IsOfHolder(i, _lastReports[i].Session))
            .SelectMany(pair => ClaimsOf(pair.First.Id.Value, pair.Second).Index())
            .OrderBy(claim => claim.Index).Select(claim => claim.Item);
        return new ReplicaTestimony([.. ClaimsOf(core.Id.Value, core.Observations.Tally), .. relayed],
            [.. core.Config.Replicas.Select(r => machine.TryRead(m => m.Replies.LastRecovery(r.Id).TimeNanos))]);

        IEnumerable<Claim> ClaimsOf(int witness, AccusationTally tally) =>
            tally.Current(nowNanos).Select(accusation => new Claim(witness, accusation));
    }

    /// <summary>Records an offense that the host has seen outside the engine.</summary>
    public void Accuse(ReplicaId replica, Offense offense) => core.Observations.Add(replica, offense);

    /// <summary>Before the start: takes over what an earlier process has testified.</summary>
    public void Restore(IEnumerable<Claim> claims)
    {
        foreach (Claim claim in claims)
        {
            AccusationTally? tally = claim.Witness == core.Id.Value ? core.Observations.Tally
                : _ofClients.ElementAtOrDefault(core.Config.ClientIndex(new ClientId(claim.Witness)));
            tally?.Set(claim.Accusation with { IsRestored = true });
        }
    }

    private DropReason? FindFault(in ClientReport report, int client)
    {
        if (client < 0)
        {
            return DropReason.UnknownClient;
        }
        (ulong session, long serial, long nextMicros) = _lastReports[client];
        if (!core.Keys.VerifyFromClient(client, report.Header, report.Mac))
        {
            return DropReason.BadMac;
        }
        if (session == core.Keys.ClientSession(client) && report.Serial <= serial)
        {
            return DropReason.Duplicate;
        }
        if (core.NowMicros < nextMicros)
        {
            return DropReason.OverBudget;
        }
        return report.DigestIsRight() ? null : DropReason.BadDigest;
    }
}

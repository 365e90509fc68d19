using BfsCore.Engine.Core;
using BfsCore.Engine.ReplicatedState;
using BfsCore.Model.Configuration;

namespace BfsCore.Engine.Administration;

/// <summary>
/// Finds the ephemeral clients that have been silent for longer than their terms allow. Any replica may propose to
/// remove one; the times in the state decide.
/// </summary>
internal sealed class Lapses(ReplicaCore core, StateMachine machine, Members members)
{
    private const long CheckMicros = 1_000_000;

    /// <summary>After a start or an outage, a live client sends a request within this time.</summary>
    private const long ReturnMicros = 60_000_000;

    /// <summary>
    /// A removal that is later than this shows that the drive was unavailable, so the silence was not the client's
    /// fault.
    /// </summary>
    private const long PunctualSeconds = 5;

    private long _checkedMicros;

    /// <summary>
    /// True if all places with this client's key have been silent for too long: none has had a request executed.
    /// </summary>
    public bool IsDue(int principal, long clockNanos) =>
        ClientPlaces.Find(members.InForce.Clients, principal) is { } client
        && ClientPlaces.WithKeyOf(members.InForce.Clients, client).All(place => IsSilent(place, clockNanos));

    /// <summary>
    /// If the removal is late, gives the client time to return, by advancing its last-heard time in the state.
    /// </summary>
    /// <returns>True if the client stays for now.</returns>
    public bool TryPostpone(int principal, long clockNanos)
    {
        IReadOnlyList<ClientInfo> clients = members.InForce.Clients;
        ClientInfo client = ClientPlaces.Find(clients, principal)!;
        if (ClientPlaces.WithKeyOf(clients, client).Min(place => SilenceOf(place, clockNanos))
            <= client.SilenceSeconds + PunctualSeconds)
        {
            return false;
        }
        long usedMicros = Math.Max(0, (client.SilenceSeconds * 1_000_000L) - ReturnMicros);
        machine.Replies.NoteHeard(core.Config.ClientIndex(client.Id), clockNanos - (usedMicros * 1000));
        return true;
    }

    /// <returns>A client that is due to lapse, or null. The state is searched once a second.</returns>
    public ClientInfo? FindDue()
    {
        if (core.NowMicros - _checkedMicros < CheckMicros)
        {
            return null;
        }
        _checkedMicros = core.NowMicros;
        return machine.IsReady ? machine.TryRead(_ => Search()) : null;
    }

    public void SearchAgain() => _checkedMicros = core.NowMicros - CheckMicros;

    private ClientInfo? Search()
    {
        ClientInfo[] ephemeral = [.. members.InForce.Clients.Where(c => c is { Exists: true, SilenceSeconds: > 0 })];
        if (ephemeral.Length == 0)
        {
            return null;
        }
        long clockNanos = machine.ClockAt(core.Clock.Now.WallNanos);
        HashSet<ClientId> alive =
            [.. ephemeral.Where(place => !IsSilent(place, clockNanos)).Select(place => place.KeyOwner)];
        return Array.Find(ephemeral, client => client.Owner is null && !alive.Contains(client.Id));
    }

    private bool IsSilent(ClientInfo place, long clockNanos) => SilenceOf(place, clockNanos) > place.SilenceSeconds;

    private long SilenceOf(ClientInfo place, long clockNanos) =>
        machine.Replies.SilenceSecondsOf(core.Config.ClientIndex(place.Id), clockNanos);
}

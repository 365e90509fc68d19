using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>Joins that must be refused with their reason, and must change nothing.</summary>
internal sealed class InvitationMistakes(Run run, Cluster cluster, Clients clients)
{
    private const int FirstExpirySeconds = 4;

    private readonly Refusals _refusals = new(run, cluster);

    private Administration Administration => cluster.Administration;

    /// <returns>Null if the cluster has no place for a client.</returns>
    public ActiveFault? Join(int variant) => (variant % 5) switch
    {
        _ when !clients.HasPlace => null,
        0 => Refused("used already", UsedInvitation()),
        1 => Refused("cut off|mistyped", (clients.LastInvitation ?? UsedInvitation())[..^(2 + (variant % 40))]),
        2 => Refused("has expired", ExpiredInvitation()),
        3 when cluster.Network is not null => OnWrongMachine(cluster.Replicas[variant % cluster.N]),
        _ => Refused("has been withdrawn", WithdrawnInvitation()),
    };

    private ActiveFault Refused(string reason, string invitation) =>
        _refusals.Refused(cluster.NewStranger(knowsCluster: false), reason, "join", invitation);

    /// <summary>If that join went through, the replica would be out, and no successor could start.</summary>
    private ActiveFault OnWrongMachine(Replica replica)
    {
        // Forced, because another fault may have hit a replica.
        string said = Administration.Decide("replica invite", $"{replica.Id}", "--host", cluster.HostOf(replica),
            "--force");
        ActiveFault refused = Refused("which is not this machine", Administration.InvitationIn(said));
        Administration.Decide("invitation withdraw", $"{replica.Id}");
        return refused;
    }

    /// <summary>A new one: the addresses in an earlier one may be outdated.</summary>
    private string UsedInvitation()
    {
        clients.InviteGuest(withRival: false);
        return clients.LastInvitation!;
    }

    private string WithdrawnInvitation()
    {
        string said = Administration.Decide("client invite");
        Administration.Decide("invitation withdraw", Clients.NameOf(Clients.IdIn(said)));
        return Administration.InvitationIn(said);
    }

    private string ExpiredInvitation()
    {
        // On a busy machine it may expire before it is signed.
        (int seconds, string invitation) = (FirstExpirySeconds / 2, "");
        run.Retry("a short invitation", () =>
        {
            Outcome outcome = Administration.Try("client invite", "--expires", $"{seconds *= 2}s");
            invitation = Administration.InvitationIn(outcome.Output);
            return outcome.Failed ? outcome.Output : null;
        });
        run.Sleep((seconds + 2) * 1000);
        return invitation;
    }
}

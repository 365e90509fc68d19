using BfsCore;
using BfsCore.Client;
using BfsCore.Messages.Misbehavior;
using BfsCore.Model.Configuration;
using BfsCore.Replication;

namespace BfsSim.Checkers;

/// <summary>
/// Checks that the operator's <see cref="Verdict"/> never confirms a charge against a replica that was always correct.
/// The verdict gets what the engines have counted, every correct client as a trusted mount, and from any f replicas the
/// worst that they could say. It does not check when charges end, nor that every liar is found.
/// </summary>
internal sealed class AccusationChecker(Tally tally)
{
    /// <summary>Before all offenses, so that none has expired whatever was done to the clocks.</summary>
    private const long NowNanos = 0;

    private readonly HashSet<(int Replica, uint KeyTag)> _guilty = [];
    private readonly HashSet<(int Witness, int Accused, uint KeyTag, Offense Offense)> _checked = [];
    private readonly HashSet<string> _counted = [];

    /// <summary>The replica lies, or its memory or disk was tampered with.</summary>
    public void MarkGuilty(ReplicaInfo replica) => _guilty.Add((replica.Id.Value, Accusation.KeyTagOf(replica)));

    /// <param name="replicas">By id; null for one that is faulty now.</param>
    /// <param name="clients">The correct ones.</param>
    public void Check(ClusterConfig members, IReadOnlyList<Replica?> replicas, IEnumerable<BftClient> clients)
    {
        ReplicaTestimony?[] honest = [.. replicas.Select(replica => replica?.Testifier.Testify(NowNanos))];
        MountTestimony[] mounts = [.. clients.Select(client => new MountTestimony(client.Id, "/", client.Accusations))];
        IEnumerable<Claim> claims = honest.SelectMany(testimony => testimony?.Claims ?? [])
            .Concat(mounts.SelectMany(mount => mount.Accusations.Select(a => new Claim(mount.Client.Value, a))));
        if (claims.Where(IsNew).ToList().Count == 0)
        {
            return;
        }
        foreach (Charge charge in new Verdict(members, honest, mounts, NowNanos).Charges)
        {
            Count($"{(IsGuilty(members, charge) ? "faulty" : "correct")} replica "
                + $"{(charge.IsConfirmed ? "confirmed" : "accused")}: {charge.Offense.Name()}");
        }
        for (int first = 0; first < members.N; first++)
        {
            var verdict = new Verdict(members, WithFramers(members, honest, first), mounts, NowNanos);
            foreach (Charge charge in verdict.Charges.Where(c => c.IsConfirmed))
            {
                SimulationException.Require(IsGuilty(members, charge), "a correct replica is confirmed as faulty: "
                    + $"{charge.Offense.Describe(charge.Accused, charge.Count)}, "
                    + $"say {string.Join(", ", charge.Witnesses.Select(witness => witness.Principal))}");
            }
        }
    }

    /// <summary>f replicas accuse all of everything: the faulty ones, and others from the given one on.</summary>
    private static ReplicaTestimony?[] WithFramers(ClusterConfig members, ReplicaTestimony?[] honest, int first)
    {
        ReplicaTestimony?[] all = [.. honest];
        int[] witnesses = [.. Enumerable.Range(0, members.N), .. members.Clients.Select(client => client.Id.Value)];
        foreach (int framer in Enumerable.Range(first, members.N).Select(i => i % members.N)
            .OrderBy(i => honest[i] is not null).Take(members.Quorums.Lying))
        {
            all[framer] = new ReplicaTestimony(
            [
                .. from witness in witnesses
                   from accused in members.Replicas
                   from offense in Enum.GetValues<Offense>()
                   select new Claim(witness,
                       new Accusation(accused.Id.Value, Accusation.KeyTagOf(accused), offense, 1, NowNanos, NowNanos)),
            ], new long[members.N]);
        }
        return all;
    }

    private bool IsNew(Claim claim) =>
        _checked.Add((claim.Witness, claim.Accusation.Accused, claim.Accusation.KeyTag, claim.Accusation.Offense));

    private bool IsGuilty(ClusterConfig members, Charge charge) =>
        _guilty.Contains((charge.Accused, Accusation.KeyTagOf(members.Replicas[charge.Accused])));

    /// <summary>Once per seed.</summary>
    private void Count(string name) => tally.Add(name, _counted.Add(name) ? 1 : 0);
}

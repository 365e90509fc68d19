using System.Globalization;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Messages.Misbehavior;

namespace BfsClient.Commands.Misbehavior;

/// <summary>A charge in words: what happened, who saw it, and what to do.</summary>
internal sealed class ChargeText(ClusterConfig config, long nowNanos, TimeZoneInfo zone)
{
    private const int MaxWitnessesNamed = 4;

    public static DateTimeOffset TimeOf(long nanos) => DateTimeOffset.FromUnixTimeSeconds(nanos / 1_000_000_000);

    /// <summary>As "replica 2 gave 14 wrong answers since 10:02 (confirmed; seen by the mount on /mnt)".</summary>
    public string Describe(Charge charge)
    {
        string what = charge.Offense.Describe(charge.Accused, charge.Count), first = Clock(charge.FirstNanos);
        string last = Clock(charge.LastNanos), witnesses = Names(charge.Witnesses);
        string who = charge.IsConfirmed ? $"confirmed; seen by {witnesses}" : $"not confirmed; claimed by {witnesses}";
        return charge.State == ChargeState.Open ? $"{what} since {first} ({who})"
            : $"{what} {(first == last ? $"at {last}" : $"from {first} to {last}")} ({who}); "
                + $"replica {charge.Accused} was recovered at {Clock(charge.RecoveredNanos)}";
    }

    public string Advise(Charge charge)
    {
        int id = charge.Accused;
        string recover = $"bfs recover {id}";
        return charge switch
        {
            { State: ChargeState.Probation } => $"nothing yet: this ends at {Clock(charge.EndsNanos)} unless it "
                + $"happens again. If it does, replace replica {id} (bfs replica invite {id} --host HOST)",
            { IsConfirmed: true } when config.Tolerates == FaultModel.Crashes => "this cluster does not mask wrong "
                + $"answers, so check the files written since {Clock(charge.FirstNanos)}. Its machine is damaged or "
                + $"compromised: run {recover} there. If it happens again, replace it (bfs replica invite {id} "
                + "--host HOST)",
            { IsConfirmed: true } => $"the others outvoted it, so no file was harmed. Its machine is damaged or "
                + $"compromised: run {recover} there. If it happens again, replace it (bfs replica invite {id} "
                + "--host HOST)",
            { Offense: Offense.ForgedMessage } => "they were dropped. Anybody who reaches the ports can send them: "
                + $"look for a retired or copied machine that still runs as replica {id}, and check the firewall",
            { Offense: Offense.Withholding } => "the data was read from other replicas. Check the disk of replica "
                + $"{id}, and that large messages reach the witness; {recover} on its machine restarts it",
            { Offense: Offense.BadPage or Offense.BadResult } => "the data was fetched from other replicas. Check the "
                + $"disk and memory of replica {id}, and the network; {recover} on its machine repairs its state",
            _ => $"a witness may be the faulty one. {recover} on its machine does no harm; replace nobody unless bfs "
                + "status confirms this on a machine with a mount of your own",
        };
    }

    private string Names(IReadOnlyList<Witness> witnesses) =>
        string.Join(", ", witnesses.Take(MaxWitnessesNamed).Select(Name))
        + (witnesses.Count > MaxWitnessesNamed ? $" and {witnesses.Count - MaxWitnessesNamed} more" : "");

    private string Name(Witness witness)
    {
        if (witness.MountPoint is { } mountPoint)
        {
            return $"the mount on {UserText.Of(mountPoint)}";
        }
        if (witness.Principal < config.N)
        {
            return $"replica {witness.Principal}";
        }
        return config.FindClient(new ClientId(witness.Principal)) is { Name.Length: > 0 } client
            ? $"client {witness.Principal} \"{UserText.Of(client.Name)}\"" : $"client {witness.Principal}";
    }

    /// <summary>Local time, with the date unless that is today.</summary>
    private string Clock(long nanos)
    {
        DateTimeOffset then = TimeZoneInfo.ConvertTime(TimeOf(nanos), zone);
        bool isToday = then.Date == TimeZoneInfo.ConvertTime(TimeOf(nowNanos), zone).Date;
        return then.ToString(isToday ? "HH:mm" : "yyyy-MM-dd HH:mm", CultureInfo.InvariantCulture);
    }
}

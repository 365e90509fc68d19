using BfsCore;
using BfsReplica.Offline;
using BfsReplica.Succession;

namespace BfsReplica.Commands;

/// <summary>What "--from" says about the directories, and about the state that it continues.</summary>
internal static class SuccessionText
{
    /// <summary>A line for each directory: the time and batch of its state, and what is used of it.</summary>
    public static IEnumerable<string> List(IReadOnlyList<Survivor> survivors, StateChoice choice) =>
        survivors.Select(survivor => $"{survivor.Directory}: {ContentOf(survivor)}; "
            + string.Join("; ", UsesOf(survivor, survivors, choice).DefaultIfEmpty("only members/ is read")));

    public static IEnumerable<string> Describe(StateChoice choice)
    {
        Survivor chosen = choice.Chosen;
        yield return $"the new cluster continues the state in {chosen.Directory}: the drive as of {MomentOf(chosen)}";
        yield return choice.Confirmed switch
        {
            null => $"warning: this is one replica's word; {choice.Witnesses} different replicas' directories with a "
                + "common batch confirm a state",
            { } seq when seq == chosen.Seq => $"{choice.Witnesses} directories have the same digest there",
            { } seq => $"warning: {choice.Witnesses} directories have the same digest at batch {seq.Value}; the "
                + $"{chosen.Seq - seq} later batches are one replica's word",
        };
        foreach (Survivor later in choice.Later)
        {
            yield return later.Reach > chosen.Seq
                ? $"warning: {later.Directory} reaches batch {later.Reach.Value}; the changes after batch "
                    + $"{chosen.Seq.Value} are lost"
                : $"warning: {later.Directory} has the drive as of {MomentOf(later)}; the changes that only it has "
                    + "are lost";
        }
        if (chosen.SealedNanos == 0)
        {
            yield return "warning: the old drive was not sealed. Anything later is missing, even if it was synced. "
                + "Never start its replicas again, or there are two drives";
        }
        else if (choice.Later.Count == 0)
        {
            yield return $"the old drive was sealed at {ReportText.Time(chosen.SealedNanos)}, so it has no later "
                + "change, unless the seal was undone after these directories were written";
        }
    }

    private static string MomentOf(Survivor survivor) => survivor.Drive.TimeNanos is { } nanos
        ? $"{ReportText.Time(nanos)}, batch {survivor.Seq.Value}" : $"batch {survivor.Seq.Value}";

    private static string ContentOf(Survivor survivor)
    {
        string state = survivor switch
        {
            { IsIntact: true } => MomentOf(survivor) + (survivor.SealedNanos != 0 ? ", sealed" : ""),
            { State.Drive.Seq: not null } => $"{MomentOf(survivor)}, damaged",
            _ => ReplicaFiles.AreIn(survivor.Directory) ? "no usable state" : "no state",
        };
        SeqNum had = survivor.State is null ? default : survivor.Seq;
        return survivor.Reach > had ? $"{state}, but it knew of batch {survivor.Reach.Value}" : state;
    }

    private static IEnumerable<string> UsesOf(Survivor survivor, IReadOnlyList<Survivor> all, StateChoice choice)
    {
        if (survivor.State is not null)
        {
            yield return UseOfState(survivor, all, choice);
        }
        if (survivor.IsIntact && survivor.Seq > SeqNum.Max(survivor.Committed, choice.Chosen.Seq))
        {
            yield return "its last batches are not known to have committed";
        }
        if (SavedFragments.AreIn(survivor.Directory))
        {
            yield return "its fragments are used";
        }
    }

    private static string UseOfState(Survivor survivor, IReadOnlyList<Survivor> all, StateChoice choice)
    {
        Survivor chosen = choice.Chosen;
        if (survivor == chosen)
        {
            return "its state is chosen";
        }
        if (!survivor.IsIntact)
        {
            return "its state is not used";
        }
        if (chosen.Contradicts(survivor))
        {
            return "its state differs from the chosen one, and is not used";
        }
        if (!survivor.Drive.Digests.Keys.Any(chosen.Drive.Digests.ContainsKey))
        {
            return "its state has no batch in common with the chosen one, and is not used";
        }
        Survivor? twin = all.TakeWhile(other => other != survivor).Prepend(chosen)
            .FirstOrDefault(other => other.IsIntact && other.MayBeSameReplicaAs(survivor));
        return twin is not null ? $"it may be of the same replica as {twin.Directory}, so both count as one witness"
            : $"it confirms the chosen state up to batch {Math.Min(survivor.Seq.Value, chosen.Seq.Value)}";
    }
}

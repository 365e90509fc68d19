namespace BfsSim.Combined;

/// <summary>
/// Does what docs/operate/operating.md says, and only where it says that an operator is needed. It never revives a
/// machine that is gone, and a power failure is no reason for it to act.
/// </summary>
internal sealed class Operator(World world, Fleet fleet)
{
    /// <summary>Counted once in each run that could not go on by itself.</summary>
    public const string NeededName = "operator needed: more than f disks lost";

    /// <summary>"Lost state": each replica is stopped and started with --vote, the blank ones last.</summary>
    public void ContinueFromLastState()
    {
        world.Note("the operator restarts the replicas with --vote");
        world.Tally.Add(NeededName);
        foreach (Machine machine in world.Machines.Where(m => !m.Has(Flaws.Gone)).OrderBy(m => m.Has(Flaws.Blank)))
        {
            fleet.RestartToVote(machine);
        }
    }
}

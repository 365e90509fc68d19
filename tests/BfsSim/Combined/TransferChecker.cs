using BfsCore;

namespace BfsSim.Combined;

/// <summary>
/// A replica gives up its state for a partial one only if a quorum of the others has that checkpoint or a later one on
/// disk, as a power failure would leave them. Machines that count among the f are excused.
/// </summary>
internal sealed class TransferChecker(World world)
{
    /// <summary>Told of each partial save.</summary>
    public Action<Machine>? SavesPartial { get; set; }

    /// <param name="givesUp">The state was a checkpoint's until this step.</param>
    public void OnPartialSave(Machine machine, bool givesUp)
    {
        world.Occurred.Add(Feature.PartialTransfer);
        world.Tally.Add(givesUp ? "states given up for a transfer" : "further partial saves");
        SeqNum own = machine.Replica.StableCheckpoint;
        if (givesUp && machine.IsTrusted && own.Value > 0)
        {
            Machine[] holders = [.. world.Machines.Where(other => other != machine
                && (other.Flaws != Flaws.None || other.Node.Disk.DurableThrough >= own))];
            SimulationException.Require(holders.Length >= world.Config.Quorum,
                $"{machine} gives up its state, and only these can supply one: "
                + $"{string.Join(", ", holders.Select(m => m.Address))}");
        }
        SavesPartial?.Invoke(machine);
    }
}

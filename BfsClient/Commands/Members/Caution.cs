using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Members;

/// <summary>What --dry-run and --force ask of a dangerous command.</summary>
internal readonly record struct Caution(bool DryRun, bool Force)
{
    /// <summary>Refuses the command if there is a risk, unless it is forced; a dry run is refused alike.</summary>
    /// <param name="risks">A sentence each, with its remedy.</param>
    public void Accept(IEnumerable<string> risks)
    {
        string[] all = [.. risks];
        if (all.Length > 0 && !Force)
        {
            throw new CommandException(string.Join("\nbfs: ", all)
                + "\nNothing was changed. To go ahead all the same, add --force.");
        }
        Array.ForEach(all, risk => Output.Warn($"warning: {risk}"));
    }
}

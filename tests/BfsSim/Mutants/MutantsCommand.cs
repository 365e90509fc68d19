using System.CommandLine;

namespace BfsSim.Mutants;

internal static class MutantsCommand
{
    public static Command Create()
    {
        Option<string[]> only = new("--only")
        {
            Description = "names of mutants; all that must be found when none is given",
            AllowMultipleArgumentsPerToken = true,
        };
        Option<int?> seeds = new("--seeds") { Description = "seeds for each, instead of what the list states" };
        Option<int> jobs = new("--jobs")
        {
            Description = "how many at a time",
            DefaultValueFactory = _ =>
            Environment.ProcessorCount
        };
        Option<bool> list = new("--list") { Description = "print the names that would be tried, and try none" };
        Command command = new("mutants", "Removes one protection after the other and looks whether seeds or tests "
            + "notice.") { only, seeds, jobs, list };
        command.SetAction(result => result.GetValue(list)
            ? MutantRunner.List(result.GetValue(only) ?? [], Console.Out)
            : MutantRunner.Run(result.GetValue(only) ?? [], result.GetValue(seeds), result.GetValue(jobs),
                Console.Out));
        return command;
    }
}

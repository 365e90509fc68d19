using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Settings;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;
using BfsCore.Net.Calls;

namespace BfsClient.Commands.Cluster;

/// <summary>bfs cluster set: shows the settings, or changes tunable ones by agreement.</summary>
internal static class SetCommand
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(1);

    public static Command Create()
    {
        Argument<string[]> words = new("NAME VALUE")
        {
            Description = "One or more settings. A time may have a unit, as in 90s or 1h30m. data takes copies, "
                + "coded or pages. Without a value, the setting is shown",
            Arity = ArgumentArity.ZeroOrMore,
        };
        Option<bool> json = new("--json") { Description = "Show the settings as JSON" };
        GuardOptions guard = new();
        Command command = new Command("set", "Show the cluster's settings, or change tunable ones on all machines "
            + "while the drive is in use.") { words, json, Cli.ClusterOption(), guard }.WithExamples("""
            bfs cluster set
            bfs cluster set watchdogSeconds 30min
            bfs cluster set data coded
            bfs cluster set scrubPagesPerSecond=2000 keyRefreshMillis=5s --dry-run
            """);
        command.SetAction(parsed =>
        {
            ClusterDirectory directory = Cli.Directory(parsed);
            ClusterConfig config = ClusterFile.Read(directory.ClusterFile);
            List<(string Name, string? Text)> pairs = SettingsInput.Split(config, parsed.GetValue(words) ?? []);
            if (pairs is [] or [(_, null)])
            {
                Show(directory, config, pairs.Select(pair => pair.Name).FirstOrDefault(), parsed.GetValue(json));
            }
            else if (parsed.GetValue(json))
            {
                throw UsageError.Of("--json only shows settings; leave it out to change one");
            }
            else
            {
                Set(directory, config, [.. pairs.Select(p => SettingsInput.Parse(p.Name, p.Text))], guard.In(parsed));
            }
        });
        return command;
    }

    private static void Show(ClusterDirectory directory, ClusterConfig known, string? only, bool json)
    {
        ClusterConfig config = CurrentMembers.Fetch(directory, known);
        var table = new SettingsTable(config,
            Questions.Settings.AskAllAsync(config, AnswerTimeout).GetAwaiter().GetResult(), only);
        if (json)
        {
            Console.Out.WriteLine(table.ToJson());
        }
        else
        {
            table.Show();
        }
    }

    private static void Set(ClusterDirectory directory, ClusterConfig known, Setting[] settings, Caution caution)
    {
        if (TunableSettings.Problem(known, settings) is { } problem)
        {
            throw UsageError.Of(problem);
        }
        if (!known.CanRecover)
        {
            throw new CommandException("only a cluster of mode bft changes online: stop this one, edit cluster.json on "
                + "every machine, and start it again");
        }
        var changes = new MemberChanges(directory, caution);
        ClusterConfig before = changes.Members;
        if (changes.Make(ChangeOf.Settings(settings)) is null)
        {
            return;
        }
        foreach (Setting setting in settings)
        {
            Output.Say($"{setting.Name} is {TunableSettings.Text(setting)} from now on; it was "
                + $"{TunableSettings.Find(setting.Name)!.TextIn(before)}");
        }
        foreach (string effect in DataText.Effects(before, TunableSettings.Apply(before, settings)))
        {
            Output.Say(effect);
        }
    }
}

using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands;

/// <summary>Help that ends with examples.</summary>
internal static class Help
{
    public const string Name = "help";

    /// <summary>"bfs help cluster init" is "bfs cluster init --help".</summary>
    public static Command Create()
    {
        Argument<string[]> words = new("COMMAND")
        {
            Description = "The command to explain (default: all of them)",
            Arity = ArgumentArity.ZeroOrMore,
        };
        Command command = new Command(Name, "Show the help of a command.") { words }.WithExamples("""
            bfs help
            bfs help cluster init
            """);
        command.SetAction(parsed =>
        {
            Command root = parsed.RootCommandResult.Command, topic = root;
            foreach (string word in parsed.GetValue(words) ?? [])
            {
                topic = CommandTree.Find(topic, word)
                    ?? throw UsageError.Of($"unknown command '{word}'; see bfs help{Suggestion.For(topic, word)}");
            }
            return root.Parse([.. CommandTree.PathOf(topic), "--help"]).Invoke(parsed.InvocationConfiguration);
        });
        return command;
    }

    /// <summary>Makes --help of this command and all below it show the examples.</summary>
    public static void ShowExamples(RootCommand root)
    {
        foreach (HelpOption option in root.Options.OfType<HelpOption>())
        {
            option.Action = new ActionWithExamples((HelpAction)option.Action!);
        }
    }

    private sealed class ActionWithExamples(HelpAction inner) : SynchronousCommandLineAction
    {
        public override bool ClearsParseErrors => true;

        public override int Invoke(ParseResult parseResult)
        {
            TextWriter output = parseResult.InvocationConfiguration.Output;
            int code = 0;
            if (parseResult.CommandResult.Command is RootCommand root)
            {
                Overview.Write(root, output);
            }
            else
            {
                code = inner.Invoke(parseResult);
            }
            if (Examples.Of(parseResult.CommandResult.Command) is { Length: > 0 } lines)
            {
                output.WriteLine("Examples:");
                foreach (string line in lines)
                {
                    output.WriteLine($"  {line}".TrimEnd());
                }
                output.WriteLine();
            }
            return code;
        }
    }
}

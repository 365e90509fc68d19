using System.CommandLine;
using System.CommandLine.Completions;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands;

/// <summary>
/// bfs completion: a short script for each shell, which asks this program for the candidates. A script that a user has
/// saved therefore knows the commands of later versions too.
/// </summary>
internal static class Completion
{
    /// <summary>The first argument of a script's request; the others are the words up to the cursor.</summary>
    public const string Request = "complete-words";

    /// <summary>The exit code that leaves the word to the shell, as a directory.</summary>
    public const int Directories = 3;

    public static Command Create()
    {
        Argument<string> shell = new("SHELL") { Description = "bash, zsh or fish" };
        Option<string> name = new("--name")
        {
            Description = "The name under which this program is installed",
            HelpName = "NAME",
            DefaultValueFactory = _ => "bfs",
        };
        Command command = new Command("completion", "Print a script with which a shell completes commands, options and "
            + "directories.") { shell, name }.WithExamples("""
            source <(bfs completion bash)
            bfs completion fish > ~/.config/fish/completions/bfs.fish
            """);
        command.Hidden = OperatingSystem.IsWindows();
        command.SetAction(parsed =>
            parsed.InvocationConfiguration.Output.WriteLine(Script(parsed.GetValue(shell)!, parsed.GetValue(name)!)));
        return command;
    }

    /// <summary>Writes the candidates for the last word, one a line.</summary>
    public static int Answer(RootCommand root, string[] words, TextWriter output)
    {
        // Bash makes three words of "--cluster=x", and two of "--cluster="; the other shells make one.
        if (words is [.. var first, ['-', '-', ..] option])
        {
            words = [.. first, .. option.Split('=', 2)];
        }
        string current = words is [.., var last] && last != "=" ? last : "";
        string[] before = [.. words.SkipLast(words is [.., "="] ? 0 : 1).Where(word => word != "=")];
        Command command = root;
        foreach (string word in before is [Help.Name, .. var topic] ? topic : before)
        {
            command = CommandTree.Find(command, word) ?? command;
        }
        if (before is [.., var previous] && command.Options.FirstOrDefault(o => o.Arity.MinimumNumberOfValues > 0
            && (o.Name == previous || o.Aliases.Contains(previous))) is { } pending)
        {
            Write(pending.GetCompletions(CompletionContext.Empty).Select(item => item.Label), current, output);
            return Values.IsPath(pending) ? Directories : 0;
        }
        if (!current.StartsWith('-') && before is not [Help.Name, ..] && command.Arguments.Any(Values.IsPath))
        {
            return Directories;
        }
        IEnumerable<string> candidates = before switch
        {
            _ when current.StartsWith('-') =>
                command.Options.Where(o => !o.Hidden).SelectMany(o => o.Aliases.Prepend(o.Name)).Union(["--help"]),
            ["cluster", "set", ..] =>
                TunableSettings.Find(before[^1])?.Words ?? TunableSettings.All.Select(setting => setting.Name),
            _ => command.Subcommands.Where(c => !c.Hidden).SelectMany(c => c.Aliases.Prepend(c.Name)),
        };
        Write(candidates, current, output);
        return 0;
    }

    private static void Write(IEnumerable<string> candidates, string current, TextWriter output)
    {
        foreach (string candidate in candidates.Where(c => c.StartsWith(current, StringComparison.Ordinal)))
        {
            output.WriteLine(candidate);
        }
    }

    private static string Script(string shell, string name)
    {
        if (name.Length == 0 || !name.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.'))
        {
            throw UsageError.Of($"--name '{name}' is no name of a command");
        }
        return shell switch
        {
            "bash" => $$"""
                _{{name}}_complete() {
                  local found
                  found=$("${1/#\~\//$HOME/}" {{Request}} "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
                  [ $? != {{Directories}} ] || compopt -o dirnames
                  COMPREPLY=($found)
                }
                complete -F _{{name}}_complete {{name}}
                """,
            "zsh" => $$"""
                #compdef {{name}}
                _{{name}}() {
                  local found
                  found=$(${~words[1]} {{Request}} "${(@)words[2,CURRENT]}" 2>/dev/null)
                  if (( $? == {{Directories}} )); then compset -P '--*='; _files -/; else compadd -- ${(f)found}; fi
                }
                if [[ $funcstack[1] == _{{name}} ]]; then _{{name}}; else compdef _{{name}} {{name}}; fi
                """,
            "fish" => $$"""
                function __{{name}}_complete
                    set -l words (commandline -opc)
                    set -l current (commandline -ct)
                    $words[1] {{Request}} $words[2..] "$current" 2>/dev/null
                    test $status = {{Directories}}; or return
                    set -l option (string match -r -- '^--[^=]*=' "$current")
                    set -l path (string replace -r -- '^--[^=]*=' '' "$current")
                    string join \n -- "$option"(__fish_complete_directories "$path")
                end
                complete -c {{name}} -f -a '(__{{name}}_complete)'
                """,
            _ => throw UsageError.Of($"there is no completion for '{shell}'; name bash, zsh or fish"),
        };
    }
}

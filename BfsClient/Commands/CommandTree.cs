using System.CommandLine;
using System.CommandLine.Parsing;
using System.ComponentModel;
using System.Net.Sockets;
using BfsClient.Commands.Activity;
using BfsClient.Commands.Joining;
using BfsClient.Commands.Mounts;
using BfsClient.Commands.Options;
using BfsClient.Commands.Snapshots;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore.Hosting;
using BfsCore.Hosting.Net;

namespace BfsClient.Commands;

/// <summary>All commands of bfs; turns a command line into an action, an error message and an exit code.</summary>
internal static class CommandTree
{
    /// <summary>By default, the parser replaces a word that begins with @ by the content of a file.</summary>
    private static readonly ParserConfiguration s_literal = new() { ResponseFileTokenReplacer = null };

    public static RootCommand Create()
    {
        Command unmount = UnmountCommand.Create();
        unmount.Aliases.Add("umount");
        var root = new RootCommand(
            "BFS: a network drive that stays correct while some of the machines that store it fail or lie.")
        {
            MountCommand.Create(), unmount, StatusCommand.Create(), RelayCommand.Create(),
            JoinCommand.Create(), JoinCommand.Key(),
            TopCommand.Create(), SessionsCommand.Create(), SnapshotCommands.Create(),
        };
        foreach (Command command in LinuxCommands.Create())
        {
            root.Add(command);
        }
        root.Add(Completion.Create());
        root.Add(ManualPage.Create());
        root.Add(Help.Create());
        root.WithExamples(OperatingSystem.IsWindows() ? """
            bfs mount B:
            bfs status
            bfs unmount B:
            """ : """
            # On one machine:
            bfs cluster init
            bfs cluster start
            mkdir -p ~/bfs
            bfs mount ~/bfs
            bfs status
            bfs unmount ~/bfs
            bfs cluster stop

            # On several machines, a to d, and a laptop:
            bfs cluster create --hosts a.example,b.example,c.example,d.example  # on a
            bfs join bfs-invitation-...    # on b, c and d: the line that create prints
            bfs client invite --uid 1000   # on a
            bfs sign bfs-proposal-...      # on b, c or d: the first line that invite prints
            bfs join bfs-invitation-...    # on the laptop: the second
            mkdir -p ~/bfs                 # on the laptop
            bfs mount ~/bfs                # on the laptop
            """);
        Help.ShowExamples(root);
        foreach (Command command in All(root))
        {
            Values.Attach(command);
        }
        return root;
    }

    /// <summary>A command and all below it, each before its subcommands.</summary>
    public static IEnumerable<Command> All(Command command) => command.Subcommands.SelectMany(All).Prepend(command);

    /// <summary>The words that name a command, without "bfs".</summary>
    public static IEnumerable<string> PathOf(Command command) =>
        command.Parents.FirstOrDefault() is Command parent ? PathOf(parent).Append(command.Name) : [];

    /// <summary>A command as it is typed: "bfs cluster start".</summary>
    public static string LineOf(Command command) => string.Join(' ', PathOf(command).Prepend("bfs"));

    /// <summary>The subcommand with this name or alias; null if there is none.</summary>
    public static Command? Find(Command parent, string word) =>
        parent.Subcommands.FirstOrDefault(c => c.Name == word || c.Aliases.Contains(word));

    /// <param name="output">For help, the manual page and completions.</param>
    /// <param name="error">Null: standard error as it is after the command, which may have redirected it.</param>
    public static int Run(string[] arguments, TextWriter output, TextWriter? error)
    {
        RootCommand root = Create();
        if (arguments is [Completion.Request, .. var words])
        {
            // Not parsed: the words are another command line, and an unfinished one.
            return Completion.Answer(root, words, output);
        }
        ParseResult parsed = Parse(root, arguments);
        if (UsageProblem(parsed) is { } problem)
        {
            return Fail($"{problem}\nTry '{LineOf(parsed.CommandResult.Command)} --help'.", UsageError.ExitCode);
        }
        try
        {
            RawArguments.RequireUsable(parsed);
            return parsed.Invoke(
                new InvocationConfiguration { EnableDefaultExceptionHandler = false, Output = output });
        }
        catch (CommandException e)
        {
            return Fail(e.Message, e.ExitCode);
        }
        catch (Exception e) when (e is ClusterFileException or TransportException or IOException
            or UnauthorizedAccessException or SocketException or Win32Exception)
        {
            return Fail(e.Message, 1);
        }

        int Fail(string message, int exitCode)
        {
            (error ?? Console.Error).WriteLine("bfs: " + UserText.Message(message, arguments));
            return exitCode;
        }
    }

    /// <summary>The unit in "--size 500 MB" joins its number, unless the line makes sense as it is.</summary>
    public static ParseResult Parse(RootCommand root, string[] arguments)
    {
        ParseResult parsed = root.Parse(arguments, s_literal);
        if (parsed.Errors.Count == 0)
        {
            return parsed;
        }
        string[] sizes = [.. parsed.CommandResult.Command.Options.Where(Values.IsSize).Select(option => option.Name)];
        List<string> joined = [];
        foreach (string word in arguments)
        {
            bool followsSize = (joined is [.., var option, _] && sizes.Contains(option))
                || (joined is [.., var last] && last.Split('=') is [var name, _] && sizes.Contains(name));
            if (followsSize && ByteSize.IsUnit(word))
            {
                joined[^1] += " " + word;
            }
            else
            {
                joined.Add(word);
            }
        }
        return joined.Count == arguments.Length ? parsed : root.Parse(joined, s_literal);
    }

    /// <summary>
    /// Reports an unknown option as such: the parser would take it for an argument, and blame the next word.
    /// </summary>
    private static string? UsageProblem(ParseResult parsed)
    {
        if (parsed.Errors.Count == 0 && !parsed.CommandResult.Tokens.Any(LooksLikeOption))
        {
            return null;
        }
        string? first = parsed.UnmatchedTokens.Count > 0 ? parsed.UnmatchedTokens[0] : null;
        string suggestion = first is null or ['-', ..] ? "" : Suggestion.For(parsed.CommandResult.Command, first);
        string? option = parsed.UnmatchedTokens.FirstOrDefault(t => t.StartsWith('-'))
            ?? parsed.CommandResult.Tokens.FirstOrDefault(LooksLikeOption)?.Value;
        // The options of a mistyped command are unknown too.
        if (option is not null && suggestion.Length == 0)
        {
            return $"unknown option '{option}'";
        }
        return first is null ? parsed.Errors[0].Message : $"unknown command or argument '{first}'{suggestion}";
    }

    private static bool LooksLikeOption(Token token) =>
        token.Type == TokenType.Argument && token.Value.Length > 1 && token.Value[0] == '-';
}

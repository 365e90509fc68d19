using System.CommandLine;
using System.Text;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands;

/// <summary>The help of all commands as one page in the format of man(7); the packages install it.</summary>
internal static class ManualPage
{
    public static Command Create()
    {
        var command = new Command("manual-page") { Hidden = true };
        command.SetAction(parsed => Write(parsed.RootCommandResult.Command, parsed.InvocationConfiguration.Output));
        return command;
    }

    private static void Write(Command root, TextWriter page)
    {
        page.WriteLine($"""
            .TH BFS 1 "" "BFS" "User Commands"
            .nh
            .ad l
            .SH NAME
            bfs\-drive, bfs \- Byzantine\-fault\-tolerant network drive
            .SH SYNOPSIS
            .B bfs
            .IR COMMAND " [" OPTION ...]
            .SH DESCRIPTION
            {Escape(root.Description)}
            .PP
            The Debian package installs this program as
            .BR bfs\-drive ,
            and as
            .B bfs
            unless another package has that name.
            .SH OPTIONS
            """);
        WriteOptions(root, page);
        page.WriteLine(".SH COMMANDS");
        WriteCommands(root, page);
        page.WriteLine(".SH EXAMPLES");
        WriteExamples(root, page, label: "");
        page.WriteLine("""
            .SH MOUNT HELPERS
            With mount.bfs, mount.fuse.bfs and umount.fuse.bfs, mount(8) and umount(8) understand this line in fstab:
            .PP
            .RS
            bfs:/srv/bfs /mnt/bfs bfs allow_other,_netdev,nofail 0 0
            .RE
            .SH ENVIRONMENT
            .TP
            .B BFS_HOME
            The cluster's directory, unless \-\-cluster names one (default: \(ti/.bfs).
            .TP
            .B BFS_LOG_LEVEL
            How much replicas and mounts log, unless \-\-log\-level says: debug, info (default), warning or error.
            .SH EXIT STATUS
            0 on success, 1 on failure, 2 for a wrong command line, unless the command says otherwise.
            .SH SEE ALSO
            .BR mount (8),
            .BR fstab (5),
            and the pages that come with the program, in /usr/share/doc/bfs\-drive/docs for the Debian package.
            """);
    }

    private static void WriteCommands(Command parent, TextWriter page)
    {
        foreach (Command command in parent.Subcommands.Where(c => !c.Hidden))
        {
            string[] usage = [CommandTree.LineOf(command), .. command.Arguments.Select(Usage)];
            page.WriteLine($".SS \"{Escape(string.Join(' ', usage))}\"");
            page.WriteLine(Escape(command.Description));
            foreach (string alias in command.Aliases)
            {
                page.WriteLine($"Also: bfs {Escape(alias)}.");
            }
            foreach (Argument argument in command.Arguments)
            {
                page.WriteLine($".TP\n.I {Escape(argument.Name)}\n{Escape(argument.Description)}");
            }
            WriteOptions(command, page);
            WriteExamples(command, page, label: "Examples:\n");
            WriteCommands(command, page);
        }
    }

    private static string Usage(Argument argument)
    {
        string name = argument.Name + (argument.Arity.MaximumNumberOfValues > 1 ? "..." : "");
        return argument.Arity.MinimumNumberOfValues == 0 ? $"[{name}]" : name;
    }

    private static void WriteOptions(Command command, TextWriter page)
    {
        foreach (Option option in command.Options.Where(o => !o.Hidden))
        {
            IEnumerable<string> names = option.Aliases.Prepend(option.Name).Where(name => name[0] == '-')
                .OrderBy(name => name.Length).Select(name => $"\\fB{Escape(name)}\\fR");
            bool takesValue = option.Arity.MinimumNumberOfValues > 0;
            string value = takesValue ? $" \\fI{Escape(option.HelpName ?? option.Name.TrimStart('-'))}\\fR" : "";
            // The default of a path is that of whoever makes the page; the description has the rule.
            string usual = takesValue && option.HasDefaultValue && !Values.IsPath(option)
                && $"{option.GetDefaultValue()}" is { Length: > 0 } text ? $" (default: {text})" : "";
            page.WriteLine($".TP\n{string.Join(", ", names)}{value}\n{Escape(option.Description + usual)}");
        }
    }

    private static void WriteExamples(Command command, TextWriter page, string label)
    {
        if (Examples.Of(command) is { Length: > 0 } lines)
        {
            // Lines are broken, not kept as they are: some are wider than a terminal.
            string text = string.Join("\n.br\n", lines.Select(line => Escape(line.Trim())));
            page.WriteLine($".PP\n{label}.RS\n{text}\n.RE");
        }
    }

    /// <summary>Text that prints as it is, so that examples can be pasted into a shell.</summary>
    private static string Escape(string? text)
    {
        var escaped = new StringBuilder(text is ['.', ..] ? "\\&" : "");
        foreach (char c in text ?? "")
        {
            escaped.Append(c switch
            {
                '\\' => "\\e",
                '-' => "\\-",
                '\'' => "\\(aq",
                '"' => "\\(dq",
                '~' => "\\(ti",
                _ => char.IsAscii(c) ? c.ToString() : $"\\[u{(int)c:X4}]",
            });
        }
        return escaped.ToString();
    }
}

using System.CommandLine;
using System.Globalization;
using System.Text.RegularExpressions;
using BfsClient.Commands;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;

namespace BfsTests.Commands;

/// <summary>What all commands have in common: values, help, the manual page and completion.</summary>
public sealed partial class CommandLineTests : IDisposable
{
    private static readonly string[] s_badValues =
    [
        "", " ", "x", "-1", "1.5", "2147483647", "4294967296", new('9', 40), "\e[2J\nforged\r", new('n', 5000),
    ];

    private static readonly string s_home = Environment.GetFolderPath(Environment.SpecialFolder.UserProfile);

    private readonly TempDirectory _temp = new();
    private readonly RootCommand _root = CommandTree.Create();

    public void Dispose() => _temp.Dispose();

    /// <summary>The commands run without a cluster, so that none gets as far as starting or mounting.</summary>
    [Fact]
    public void No_bad_value_of_any_option_or_argument_shows_a_type_name_or_a_control_character()
    {
        int refused = 0;
        foreach (Command command in CommandTree.All(_root).Where(c => c.Subcommands.Count == 0))
        {
            foreach (Symbol symbol in command.Options.Concat<Symbol>(command.Arguments))
            {
                foreach (string value in s_badValues)
                {
                    string[] line = Line(command, symbol, value);
                    if (!ActsWithoutCluster(command, symbol) || CommandTree.Parse(_root, line).Errors.Count > 0)
                    {
                        (int exitCode, _, string error) = Run(line);
                        Assert.False(Leak().IsMatch(error), $"{string.Join(' ', line)}: {error}");
                        if (exitCode != 0 && error.StartsWith("bfs: ", StringComparison.Ordinal))
                        {
                            refused++;
                        }
                    }
                }
            }
        }
        Assert.InRange(refused, 800, int.MaxValue);
    }

    [Theory]
    [InlineData("--port 'x' is no whole number", "cluster init --port x")]
    [InlineData("--uid '-1' must not be negative", "client add --uid 5 --uid=-1")]
    [InlineData("--port '4294967296' is too large", "replica replace 3 --host h --port 4294967296")]
    [InlineData("--uid 'no-such-user' is neither a number nor a user", "client invite --uid no-such-user")]
    [InlineData("--gid 'no-such-group' is neither a number nor a group", "client add --uid 5 --gid no-such-group")]
    [InlineData("--wait '1h30' is not a valid duration", "status --wait 1h30")]
    [InlineData("--cluster needs a directory", "unmount /x --cluster ")]
    [InlineData("unknown command 'frob'", "help cluster frob")]
    [InlineData("--log-level 'loud' is no log level; use debug, info", "cluster start --log-level loud")]
    [InlineData("'loglevel=loud': expected debug, info", "mount /tmp -o loglevel=loud")]
    [InlineData("no completion for 'csh'", "completion csh")]
    public void A_refusal_names_the_value(string message, string line)
    {
        (int exitCode, _, string error) = Run(line.Split(' '));
        Assert.Equal(2, exitCode);
        Assert.Contains(message, error, StringComparison.Ordinal);
    }

    [Fact]
    public void Arguments_that_differ_only_in_bytes_that_are_not_UTF8_stay_different()
    {
        string[] words = RawPath.LastWords([.. "dotnet\0bfs.dll\0"u8, 0xe0, 0, 0, 0xe1, 0, .. "\uFFFD\0"u8], count: 4);
        Assert.Equal([[0xe0], [], [0xe1], [0xef, 0xbf, 0xbd]], words.Select(RawPath.Encode));
    }

    [Theory]
    [InlineData("--cluster", "cluster init --cluster RAW")]
    [InlineData("--cluster", "snapshot list --cluster RAW")]
    [InlineData("--subdir", "client invite --subdir RAW")]
    [InlineData("--output", "rescue /nowhere --output RAW")]
    [InlineData("DIR", "fsck RAW")]
    [InlineData("MOUNTPOINT", "mount RAW")]
    [InlineData("NAME", "snapshot create RAW")]
    public void A_word_that_is_not_UTF8_is_refused_unless_it_is_a_path_on_a_drive(string name, string line)
    {
        (int exitCode, _, string error) = Run(line.Replace("RAW", _temp.File("caf\uDCE9")).Split(' '));
        Assert.Equal(2, exitCode);
        Assert.StartsWith($@"bfs: {name} '{_temp.Path}/caf\351' is not UTF-8", error, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFileSystemEntries(_temp.Path));
    }

    [Fact]
    public void A_word_that_begins_with_an_at_sign_is_not_read_as_a_file()
    {
        ParseResult parsed = CommandTree.Parse(_root, ["snapshot", "create", "@GMT-1", "--cluster", "@home"]);
        Assert.Empty(parsed.Errors);
        Assert.Equal(("@GMT-1", "@home"), (parsed.GetValue<string>("NAME"), parsed.GetValue<string>("--cluster")));
    }

    /// <summary>The user "games" has the id 5 and the primary group 60 on Debian, and others elsewhere.</summary>
    [Fact]
    public void Users_and_groups_may_be_named()
    {
        static uint Id(string which) => uint.Parse(Programs.Output("id", which, "games"), CultureInfo.InvariantCulture);
        static string Terms(string line)
        {
            (var options, var command) = (new ClientTermsOptions(), new Command("add"));
            command.Add(options);
            BfsCore.MemberChange draft = options.In(command.Parse(line))(default);
            return $"{string.Join(',', draft.AllowedUids)}:{string.Join(',', draft.AllowedGids)}";
        }

        Assert.Equal($"{Id("-u")},7:{Id("-g")},7", Terms("--uid games 7"));
        Assert.Equal($"{Id("-u")}:{Id("-g")},0,9", Terms("--uid games --gid root 9"));
        Assert.Equal("5:5,9", Terms("--uid 5 --gid 9 5"));
        Assert.Equal("5:100,9", Terms("--uid 5:100 --gid 9"));
        Assert.Equal("5,7:", Terms("--uid 5 7"));
        Assert.Equal([(Id("-u"), Id("-g")), (Id("-u"), 0u), (5u, 5u), (5u, 9u)],
            new[] { "games", "games:root", "5", "5:9" }.Select(text => Accounts.Owner("--owner", text)));
    }

    [Fact]
    public void Every_path_may_begin_with_a_tilde()
    {
        int paths = 0;
        foreach (Command command in CommandTree.All(_root).Where(c => !c.Hidden))
        {
            foreach (Symbol symbol in command.Options.Concat<Symbol>(command.Arguments)
                .Where(s => s.Name is "--cluster" or "--mount" or "DIR" or "DIR|FILE" or "MOUNTPOINT"))
            {
                ParseResult parsed = CommandTree.Parse(_root, Line(command, symbol, "~/x"));
                Assert.Equal(s_home + "/x", symbol is Option<string[]> or Argument<string[]>
                    ? Assert.Single(parsed.GetValue<string[]>(symbol.Name)!) : parsed.GetValue<string>(symbol.Name));
                paths++;
            }
        }
        Assert.InRange(paths, 20, int.MaxValue);
    }

    /// <summary>Units' names, the mount table and the first port are made of the path.</summary>
    [Fact]
    public void A_cluster_s_directory_is_the_same_with_a_slash_at_its_end()
    {
        ParseResult parsed = CommandTree.Parse(_root, ["status", "--cluster", "/srv/bfs//"]);
        Assert.Equal("/srv/bfs", Cli.Directory(parsed).Path);
    }

    [Theory]
    [InlineData("~root/x", "/root/x")]
    [InlineData("~no-such-user/x", "~no-such-user/x")]
    [InlineData("a/~/x", "a/~/x")]
    public void Another_user_s_tilde_is_expanded_as_a_shell_does(string typed, string path) =>
        Assert.Equal(path, HomePath.Expand(typed));

    [Fact]
    public void A_tilde_is_the_typing_user_s_home_unless_an_earlier_version_made_the_directory()
    {
        using var cluster = new ClusterFixture();
        string Status(string environment) => cluster.Work(_temp.File(""),
            $"HOME=/h {environment} '{ClusterFixture.Program}' status --cluster=~/old || true");

        Assert.Contains(" /h/old/cluster.json", Status(""), StringComparison.Ordinal);
        Assert.Contains(" /h/old/", Status("SUDO_USER=root SUDO_COMMAND=/bin/bash"), StringComparison.Ordinal);
        Assert.Contains(" /root/old/", Status("SUDO_USER=root SUDO_COMMAND='bfs status --cluster=~/old'"),
            StringComparison.Ordinal);
        Directory.CreateDirectory(_temp.File("~/old"));
        Assert.Contains("/~/old/cluster.json", Status(""), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("cluster init --size 500 MB --port 7000", "--size", "500 MB")]
    [InlineData("cluster init --size=1.5 T", "--size", "1.5 T")]
    [InlineData("quota set --space 2 GiB dir", "--space", "2 GiB")]
    [InlineData("quota set --space 500 M", "--space", "500")]
    public void A_unit_may_be_a_word_of_its_own_unless_it_is_an_argument(string line, string option, string size)
    {
        ParseResult parsed = CommandTree.Parse(_root, line.Split(' '));
        Assert.Empty(parsed.Errors);
        Assert.Equal(size, parsed.GetValue<string>(option));
    }

    [Fact]
    public void Help_is_a_command_and_umount_is_unmount()
    {
        foreach (string[] path in CommandTree.All(_root).Select(c => CommandTree.PathOf(c).ToArray()))
        {
            Assert.Equal((0, Run([.. path, "--help"]).Output, ""), Run(["help", .. path]));
        }
        Assert.Contains("--lazy", Run("help", "umount").Output, StringComparison.Ordinal);
        Assert.Equal((1, "", "bfs: nothing is mounted on /usr/share\n"), Run("umount", "/usr/share"));
    }

    [Fact]
    public void The_help_lists_each_command_once_under_a_task_and_shows_both_set_ups()
    {
        string help = Run("--help").Output;
        Assert.Equal(_root.Subcommands.Where(c => !c.Hidden).Select(c => c.Name).Order(),
            Regex.Matches(help, @"^  (\w+)  +[A-Z]", RegexOptions.Multiline).Select(m => m.Groups[1].Value).Order());
        Assert.Contains("Use the drive:\n  mount ", help, StringComparison.Ordinal);
        Assert.All(["bfs cluster init", "bfs cluster create --hosts a.example,", "bfs join ", "bfs client invite "],
            example => Assert.Contains("\n  " + example, help, StringComparison.Ordinal));
        Assert.All(Examples.Of(_root).Where(line => line is ['b', ..]), line =>
            Assert.Empty(CommandTree.Parse(_root, line.Split('#')[0].Trim().Split(' ')[1..]).Errors));
    }

    [Theory]
    [InlineData("stauts", "status")]
    [InlineData("stauts --json", "status")]
    [InlineData("MOUNT /mnt", "mount")]
    [InlineData("umont /mnt", "unmount")]
    [InlineData("admin list", "administrator")]
    [InlineData("cluster strat", "cluster start")]
    [InlineData("help snapshot lst", "snapshot list")]
    [InlineData("frobnicate", null)]
    [InlineData("relai", null)]
    [InlineData("status mount", null)]
    public void A_mistyped_command_gets_the_nearest_visible_one_as_a_suggestion(string line, string? nearest)
    {
        (int exitCode, string output, string error) = Run(line.Split(' '));
        Assert.Equal((2, ""), (exitCode, output));
        Assert.StartsWith("bfs: unknown command", error, StringComparison.Ordinal);
        Assert.Equal(nearest is null ? null : $"Did you mean 'bfs {nearest}'?",
            error.Split('\n').SingleOrDefault(one => one.StartsWith("Did you", StringComparison.Ordinal)));
    }

    [Theory]
    [InlineData("encryption")]
    [InlineData("rewrite")]
    public void Windows_users_are_not_sent_to_a_replica_for_a_command_that_needs_a_grant(string name) =>
        Assert.Contains("runs no replica", LinuxCommands.Advice(name), StringComparison.Ordinal);

    [Fact]
    public void The_help_of_recover_says_that_force_overrides_the_guard_on_fragments() =>
        Assert.Contains("fragments", Run("recover", "--help").Output, StringComparison.Ordinal);

    [Fact]
    public void The_manual_page_has_all_that_the_help_has()
    {
        string page = Run("manual-page").Output.Replace("\\-", "-", StringComparison.Ordinal);
        foreach (Command command in CommandTree.All(_root).Skip(1))
        {
            string heading = $".SS \"bfs {string.Join(' ', CommandTree.PathOf(command))}";
            int start = page.IndexOf(heading, StringComparison.Ordinal);
            Assert.Equal(command.Hidden, start < 0);
            string section = command.Hidden ? "" : page[(start + 1)..].Split("\n.S")[0];
            Assert.All(command.Options, option => Assert.Equal(!command.Hidden && !option.Hidden,
                section.Contains($"\\fB{option.Name}\\fR", StringComparison.Ordinal)));
        }
        Assert.DoesNotContain(s_home + "/", page, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("cl", "cluster client")]
    [InlineData("cluster st", "start stop")]
    [InlineData("cluster start --f", "--foreground")]
    [InlineData("rel", "")]
    [InlineData("help quota l", "list")]
    [InlineData("umount --l", "--lazy")]
    [InlineData("status --wait ", "")]
    [InlineData("cluster init --data co", "coded copies")]
    [InlineData("cluster set da", "data")]
    [InlineData("cluster set data ", "pages copies coded")]
    [InlineData("rewrite /m", "-o dirnames")]
    [InlineData("status --cluster ", "-o dirnames")]
    [InlineData("status --cluster =", "-o dirnames")]
    [InlineData("status --cluster = /sr", "-o dirnames")]
    [InlineData("status --cluster=/sr", "-o dirnames")]
    [InlineData("mount --foreground /m", "-o dirnames")]
    public void Bash_completes_commands_options_and_directories(string line, string candidates)
    {
        string[] words = line.Split(' ');
        var answer = new StringWriter();
        int exitCode = Completion.Answer(_root, words, answer);
        // The script as it is, with a stand-in that checks the request and gives the program's answer.
        Assert.Equal(candidates, Programs.Output("bash", ["-c", $$"""
            {{Run("completion", "bash").Output}}
            bfs() { [ "$*" = "{{Completion.Request}} {{line}}" ] && echo '{{answer}}' && return {{exitCode}}; }
            compopt() { echo "$*"; }
            COMP_WORDS=(bfs "$@" after) COMP_CWORD=$#
            $(complete -p bfs | cut -d ' ' -f 3) bfs
            echo "${COMPREPLY[*]}"
            """, "bash", .. words]));
    }

    /// <summary>
    /// These would look up the value as a host and wait for it, make it a directory, or print to the console.
    /// </summary>
    private static bool ActsWithoutCluster(Command command, Symbol symbol) =>
        command.Name is "doctor" or "relay" or "key"
        || (command.Name == "create" && symbol.Name == "--hosts")
        || (command.Name == "init" && symbol is Option<string> and not { Name: "--size" });

    /// <summary>A line that is in order but for one value.</summary>
    private string[] Line(Command command, Symbol symbol, string value)
    {
        string missing = _temp.File(Guid.NewGuid().ToString("N"));
        string Usual(Argument argument) => argument.Name == "ID" ? "1" : missing;
        string[] option = value.Trim().Length == 0 ? [symbol.Name, value] : [$"{symbol.Name}={value}"];
        return
        [
            .. CommandTree.PathOf(command),
            .. command.Arguments.Select(a => a == symbol ? value : Usual(a)),
            .. command.Options.Where(o => o != symbol && (o.Required || o.Name is "--cluster" or "--space"))
                .SelectMany(o => new[] { o.Name, o.Name == "--space" ? "1G" : missing }),
            .. symbol is Option ? option : [],
        ];
    }

    private static (int ExitCode, string Output, string Error) Run(params string[] arguments)
    {
        using StringWriter output = new(), error = new();
        return (CommandTree.Run(arguments, output, error), output.ToString(), error.ToString());
    }

    [GeneratedRegex(@"System\.|Exception|U?Int(32|64)|Nullable|Parameter '|\nforged|[\p{Cc}-[\n]]")]
    private static partial Regex Leak();
}

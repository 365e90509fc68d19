using System.Text;
using BfsClient.Commands;

namespace BfsTests;

/// <summary>
/// Runs bfs commands in the test's process. A process of its own would spend up to a second of processor time on
/// starting and compiling. The first use redirects the console and sets variables for the whole process.
/// </summary>
internal static class InProcessCommand
{
    public const string ReplicaVariable = "BFS_REPLICA";

    private const string ClusterOption = "--cluster";

    /// <summary>The others change the machine, or depend on the process's signals or standard input.</summary>
    private static readonly string[] s_commands =
    [
        "administrator", "client", "cluster", "doctor", "fault", "invitation", "mount", "quota", "recover",
        "recoveries", "replica", "rewrite", "sessions", "sign", "snapshot", "status", "unmount",
    ];

    private static readonly Lazy<(FlowWriter Output, FlowWriter Error)> s_console = new(PrepareProcess);

    /// <summary>On a terminal commands draw instead of printing. A log level is passed on in the environment.</summary>
    public static bool CanRun(string[] arguments) => Console.IsOutputRedirected && arguments is [var name, ..]
        && s_commands.Contains(name) && !arguments.Contains("--log-level");

    /// <param name="home">The cluster's directory, unless the arguments name one.</param>
    public static CommandResult Run(string home, string[] arguments, int timeoutMillis)
    {
        string[] line = NeedsCluster(arguments) ? [.. arguments, ClusterOption, home] : arguments;
        (FlowWriter output, FlowWriter error) = s_console.Value;
        Task<CommandResult> command = Task.Run(() =>
        {
            StringWriter printed = output.Capture(), warned = error.Capture();
            int exitCode = CommandTree.Run(line, Console.Out, error: null);
            return new CommandResult(exitCode, printed.ToString(), warned.ToString());
        });
        bool hasEnded = command.Wait(timeoutMillis);
        Assert.True(hasEnded, $"bfs {string.Join(' ', arguments)} did not end");
        return command.Result;
    }

    /// <summary>"unmount" finds the cluster in the mount table.</summary>
    private static bool NeedsCluster(string[] arguments) =>
        arguments[0] != "unmount" && !arguments.Contains(ClusterOption)
        && CommandTree.Parse(CommandTree.Create(), arguments).CommandResult.Command.Options
            .Any(option => option.Name == ClusterOption);

    private static (FlowWriter, FlowWriter) PrepareProcess()
    {
        // No command may fall back on the user's own cluster.
        Environment.SetEnvironmentVariable("BFS_HOME", "/nonexistent");
        Environment.SetEnvironmentVariable(ReplicaVariable, Repository.Built("BfsReplica", ""));
        // "mount" starts the bfs in this directory. The one beside the tests has no libraries that are compiled ahead.
        AppContext.SetData("APP_CONTEXT_BASE_DIRECTORY", Repository.Built("BfsClient", ""));
        FlowWriter output = new(Console.Out), error = new(Console.Error);
        Console.SetOut(output);
        Console.SetError(error);
        return (output, error);
    }

    /// <summary>Keeps apart what concurrent commands, and the tasks that they start, write to the console.</summary>
    private sealed class FlowWriter(TextWriter usual) : TextWriter
    {
        private readonly AsyncLocal<TextWriter?> _captured = new();

        public override Encoding Encoding => Encoding.UTF8;

        private TextWriter Target => _captured.Value ?? usual;

        public StringWriter Capture()
        {
            var text = new StringWriter();
            _captured.Value = text;
            return text;
        }

        public override void Write(char value) => Target.Write(value);

        public override void Write(string? value) => Target.Write(value);

        public override void Flush() => Target.Flush();
    }
}

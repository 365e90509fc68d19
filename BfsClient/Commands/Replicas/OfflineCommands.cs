using System.CommandLine;
using System.Globalization;
using System.Text;
using BfsClient.Commands.Machine;
using BfsClient.Commands.Options;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Encryption;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Replicas;

/// <summary>bfs fsck and bfs rescue. The replica's program does the work, since it knows the drive's format.</summary>
[System.Runtime.Versioning.SupportedOSPlatform("linux")]
internal sealed class OfflineCommands
{
    /// <summary>The highest exit status that the replica's program gives by itself.</summary>
    private const int HighestStatus = 4;

    private readonly Option<bool> _json = new("--json") { Description = "One JSON object, for programs" };

    private readonly Option<long?> _through = new("--through")
    {
        Description = "Stop after this batch, to compare digests with a replica that is not as far",
        HelpName = "BATCH",
    };

    private readonly Option<string> _scratch = OfflineProgram.ScratchOption();

    public static Command Fsck()
    {
        var shared = new OfflineCommands();
        Argument<string> replica = new("DIR")
        {
            Description = "A replica's directory or a copy of one, or a replica's number (default: the first replica "
                + "on this machine)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        Command command = shared.Create("fsck", replica, "Check a replica's pages and chunks against their digests, "
            + "and the file system in them. The replica may be stopped or running. Repairs nothing; exits with 3 if "
            + "it finds damage, and with 4 if the replica is being rebuilt.")
            .WithExamples("""
                bfs fsck
                bfs fsck 2 --json
                bfs fsck /mnt/old-disk/replica-2
                """);
        command.SetAction(parsed =>
        {
            ClusterDirectory cluster = Cli.Directory(parsed);
            string directory = parsed.GetValue(replica) is { } named ? DirectoryOf(cluster, named) : FirstOf(cluster);
            return shared.Run(parsed, [directory], output: "", snapshot: "");
        });
        return command;
    }

    public static Command Rescue()
    {
        var shared = new OfflineCommands();
        Argument<string[]> replicas = new("DIR")
        {
            Description = "Replicas' directories or copies of them, or replicas' numbers; DIR/chunks gives only "
                + "fragments (default: the first replica on this machine, and the fragments of the others)",
            Arity = ArgumentArity.ZeroOrMore,
        };
        Option<string> output = new("--output", "-o")
        {
            Description = "The tar archive to create; - for standard output",
            HelpName = "FILE",
            Required = true,
        };
        Option<string> snapshot = new("--snapshot")
        {
            Description = "Write this snapshot's files instead of the live ones; bfs fsck DIR lists the snapshots",
            HelpName = "NAME",
        };
        Command command = shared.Create("rescue", replicas, "Write the drive's files as a tar archive from replicas' "
            + "directories, without a cluster or a key. One directory is enough, but coded data needs 2 of 4, or 3 of "
            + "7. Changes nothing there; exits with 3 if files are damaged or missing.").WithExamples("""
                bfs rescue /mnt/old-disk/replica-2 --output drive.tar
                bfs rescue /mnt/a/replica-0 /mnt/c/replica-2 --output drive.tar
                bfs rescue /mnt/old-disk/replica-2 --snapshot before-upgrade --output old.tar
                bfs rescue 2 --output - | tar -xp --acls --xattrs --xattrs-include='*' -C restored
                """);
        command.Add(output);
        command.Add(snapshot);
        Option<bool> decrypt = new("--decrypt")
        {
            Description = "Write encrypted directories as plaintext; reads their recovery keys from standard input",
        };
        command.Add(decrypt);
        command.SetAction(parsed =>
        {
            string[] directories = DirectoriesOf(Cli.Directory(parsed), parsed.GetValue(replicas) ?? []);
            return shared.Run(parsed, directories, CheckOutput(parsed.GetValue(output)!, directories),
                CheckSnapshot(parsed.GetValue(snapshot)), parsed.GetValue(decrypt) ? RecoveryKeyInput.ReadAll() : null);
        });
        return command;
    }

    private Command Create(string name, Argument directories, string description) =>
        new(name, description) { directories, _through, _scratch, Cli.ClusterOption(), _json };

    private static IEnumerable<string> ReplicasOf(ClusterDirectory cluster) =>
        Enumerable.Range(0, Limits.MaxReplicas).Select(id => cluster.Replica(new ReplicaId(id)));

    private static string FirstOf(ClusterDirectory cluster) =>
        ReplicasOf(cluster).FirstOrDefault(path => File.Exists(Path.Combine(path, "state.image")))
            ?? throw UsageError.Of($"no replica has a state in {cluster.Path}; name a replica's directory");

    private static string[] DirectoriesOf(ClusterDirectory cluster, string[] named)
    {
        if (named.Length == 0)
        {
            string first = FirstOf(cluster);
            return [first, .. ReplicasOf(cluster).Where(path => path != first)
                .Select(path => Path.Combine(path, FragmentLayout.DirectoryName)).Where(Directory.Exists)];
        }
        return OfflineProgram.RequireDistinct([.. named.Select(name => DirectoryOf(cluster, name))]);
    }

    private static string DirectoryOf(ClusterDirectory cluster, string named)
    {
        string directory = int.TryParse(named.Trim(), NumberStyles.None, CultureInfo.InvariantCulture, out int number)
            ? cluster.Replica(new ReplicaId(number)) : Path.TrimEndingDirectorySeparator(Path.GetFullPath(named));
        return Directory.Exists(directory) ? directory
            : throw UsageError.Of($"there is no directory {directory}; name a replica's directory, or its number");
    }

    /// <returns>Empty for the live files.</returns>
    private static string CheckSnapshot(string? name) =>
        name is null || SnapshotWire.IsValidName(Encoding.UTF8.GetBytes(name)) ? name ?? ""
            : throw UsageError.Of("--snapshot needs a snapshot's name, without a path; \"bfs fsck DIR\" lists them");

    private static string CheckOutput(string output, string[] directories)
    {
        if (output is "-" or "/dev/stdout")
        {
            return Console.IsOutputRedirected ? "-"
                : throw UsageError.Of(
                    "an archive is not written to a terminal; redirect it, or name a file with --output");
        }
        string path = output.Length > 0 ? Path.GetFullPath(HomePath.Expand(output))
            : throw UsageError.Of("--output needs a file, not an empty name");
        if (Path.Exists(path))
        {
            throw UsageError.Of($"{path} exists, and is not overwritten; name a new file");
        }
        OfflineProgram.RequireOutside(Path.GetDirectoryName(path)!, directories);
        RequireCreatable(path);
        return path;
    }

    /// <summary>The archive is created only after the pages are verified, which may take hours.</summary>
    private static void RequireCreatable(string path)
    {
        try
        {
            File.OpenHandle(path, FileMode.CreateNew, FileAccess.Write, options: FileOptions.DeleteOnClose).Dispose();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw UsageError.Of($"cannot create the archive: {e.Message.TrimEnd('.')}; choose another place");
        }
    }

    private int Run(ParseResult parsed, string[] directories, string output, string snapshot,
        List<RecoveryKey>? keys = null)
    {
        if (parsed.GetValue(_through) < 0)
        {
            throw UsageError.Of("--through must not be negative");
        }
        (int status, _) = OfflineProgram.Run(
        [
            keys is null ? "inspect" : "decrypt", directories[0], Cli.Directory(parsed).Path,
            OfflineProgram.Scratch(parsed.GetValue(_scratch), directories),
            parsed.GetValue(_through)?.ToString(CultureInfo.InvariantCulture) ?? "",
            parsed.GetValue(_json) ? "json" : "text", output, snapshot, .. directories[1..],
        ], input: keys is null ? null : string.Join('\n', keys.Select(key => key.ToText())));
        return status <= HighestStatus ? status : throw new CommandException(
            $"reading {string.Join(", ", directories)} ended with status {status}"
            + (output.Length > 0 ? ", and the archive is incomplete" : "")
            + "; if its disk is failing, copy the directory to another one first");
    }
}

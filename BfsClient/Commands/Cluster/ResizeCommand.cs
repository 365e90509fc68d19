using System.CommandLine;
using BfsClient.Commands.Members;
using BfsClient.Commands.Options;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Cluster;

/// <summary>bfs cluster resize: enlarges the drive by a signed change.</summary>
internal static class ResizeCommand
{
    private const int PageBytes = 4096;

    public static Command Create()
    {
        Argument<string[]> size = new("SIZE")
        {
            Description = "The new size, such as 500G or 2T; at most 64T. It takes disk space only as it is filled",
            Arity = new ArgumentArity(1, 2),
        };
        Option<bool> dryRun = new("--dry-run") { Description = "Show the effect, and change nothing" };
        Command command = new Command("resize", "Enlarge the drive while it is in use. A drive never shrinks.")
        {
            size, dryRun, Cli.ClusterOption(),
        }.WithExamples("""
            bfs cluster resize 2T
            bfs cluster resize 500G --dry-run
            """);
        command.SetAction(parsed =>
        {
            long bytes = ParseSize(string.Join(' ', parsed.GetValue(size)!));
            Resize(Cli.Directory(parsed), bytes, new Caution(parsed.GetValue(dryRun), Force: false));
        });
        return command;
    }

    /// <summary>Says which replicas' disks cannot hold a full drive of this size; null if all can.</summary>
    internal static string? DiskWarning(ClusterStatus status, long bytes)
    {
        long needed = bytes - (status.Usage?.UsedBytes ?? 0);
        string[] small = [.. status.Answers.Select((answer, id) => (Id: id, Left: answer?.SpaceLeftBytes ?? needed))
            .Where(disk => disk.Left < needed)
            .Select(disk => $"{ByteSize.Text(Math.Max(0, disk.Left))} at replica {disk.Id}")];
        int fragments = status.Config.DataFragments;
        string coded = fragments > 1 ? $". Large files are coded, and need only 1/{fragments} of their size there" : "";
        return small.Length == 0 ? null
            : $"warning: a full drive needs {ByteSize.Text(needed)} more on each replica's disk, but there is room for "
                + $"{string.Join(", ", small)}. The drive takes no more data once {status.Config.F + 1} disks are "
                + $"full{coded}";
    }

    private static long ParseSize(string text)
    {
        long bytes = ByteSize.Parse(text)
            ?? throw UsageError.Of(ByteSize.Refusal("SIZE", UserText.Of(text)));
        return bytes <= ClusterConfig.MaxServiceStateBytes ? (bytes + PageBytes - 1) / PageBytes * PageBytes
            : throw UsageError.Of($"a drive has at most {ByteSize.Text(ClusterConfig.MaxServiceStateBytes)}");
    }

    private static void Resize(ClusterDirectory directory, long bytes, Caution caution)
    {
        if (!ClusterFile.Read(directory.ClusterFile).CanRecover)
        {
            throw new CommandException("only a cluster of mode bft can be resized: copy the files to a larger one "
                + "(bfs cluster init --size)");
        }
        var changes = new MemberChanges(directory, caution);
        long before = changes.Members.SizeBytes;
        if (bytes == before)
        {
            Output.Say($"the drive has {ByteSize.Text(bytes)} already");
            return;
        }
        if (bytes < before)
        {
            throw new CommandException($"the drive has {ByteSize.Text(before)}, and cannot shrink to "
                + $"{ByteSize.Text(bytes)}. Its free space takes no room on the replicas' disks");
        }
        if (DiskWarning(StatusSample.TakeWithoutProbe(directory, changes.Members, null, TimeSpan.Zero), bytes)
            is { } warning)
        {
            Output.Warn(warning);
        }
        try
        {
            if (changes.Make(ChangeOf.Size(bytes)) is not null)
            {
                Output.Say($"the drive has {ByteSize.Text(bytes)} from now on; it had {ByteSize.Text(before)}");
            }
        }
        catch (CommandException e) when (e.InnerException is MembershipException { MayStillHappen: true })
        {
            throw new CommandException($"{e.Message}\n\nA replica that cannot grow says why in its replica.log", e);
        }
    }
}

using System.CommandLine;
using BfsClient.Commands.Terminal;

namespace BfsClient.Commands.Rewriting;

/// <summary>bfs rewrite: converts existing files to the drive's present layout.</summary>
[SupportedOSPlatform("linux")]
internal static class RewriteCommand
{
    public static Command Create()
    {
        Argument<string[]> paths = new("DIR|FILE")
        {
            Description = "Files on a mounted drive; a directory stands for all files below it",
            Arity = ArgumentArity.OneOrMore,
        };
        Command command = new Command("rewrite", "Store existing large files as \"bfs cluster set data\" says, and "
            + "encrypted ones under their newest key, while they are in use. Content and modification times stay. "
            + "After an interruption, run it again. Exits with 1 if it has left files as they were.")
        { paths }.WithExamples("""
            bfs rewrite ~/bfs
            bfs rewrite ~/bfs/videos ~/bfs/disk.img
            """);
        command.SetAction(parsed => Rewrite([.. parsed.GetValue(paths)!.Select(path => new FileTree(path))]));
        return command;
    }

    private static int Rewrite(FileTree[] trees)
    {
        var rewriter = new FileRewriter();
        int[] layouts;
        long moved;
        try
        {
            // New keys come first, because their blocks go to pages.
            KeyMover keys = MoveKeys(trees, rewriter);
            moved = keys.Moved;
            var byDevice = trees.Select(tree => tree.Root).DistinctBy(root => root.Status.Device)
                .ToDictionary(root => root.Status.Device, root => FileRewriter.Begin(root, keys.HasMetEncryption));
            layouts = [.. byDevice.Values.Where(layout => layout > 0).Distinct()];
            Run([.. trees.Where(tree => byDevice[tree.Root.Status.Device] > 0)], rewriter);
        }
        finally
        {
            foreach (string problem in rewriter.Problems.Distinct())
            {
                Output.Warn($"not rewritten: {problem}");
            }
        }
        string layout = layouts switch
        {
            [1] => " as copies",
            [_] => " coded",
            _ => "",
        };
        if (moved > 0)
        {
            Output.Say($"moved {moved} of the files and directories to the newest key. Snapshots keep them under the "
                + "earlier keys until they are deleted");
        }
        if (moved > 0 && rewriter.RewrittenBytes == 0)
        {
            return rewriter.Problems.Count == 0 ? 0 : 1;
        }
        Output.Say(rewriter.RewrittenBytes == 0 ? "nothing was rewritten"
            : $"stored {ByteSize.Text(rewriter.RewrittenBytes)} of {rewriter.RewrittenFiles} "
                + $"file{(rewriter.RewrittenFiles == 1 ? "" : "s")}{layout}. Snapshots keep the former data, and its "
                + "space, until they are deleted");
        return rewriter.Problems.Count == 0 ? 0 : 1;
    }

    private static KeyMover MoveKeys(FileTree[] trees, FileRewriter rewriter)
    {
        using var status = new StatusLine("looking for encrypted files");
        KeyMover keys = new(rewriter.NoteFailure, path => status.Text = $"checking keys: {path}");
        Array.ForEach(trees, keys.Move);
        return keys;
    }

    private static void Run(FileTree[] trees, FileRewriter rewriter)
    {
        using var status = new StatusLine("listing files");
        long totalBytes = 0;
        foreach (FileTree tree in trees)
        {
            // The second walk reports what fails.
            tree.Walk(file => totalBytes += file.Status.SizeBytes, (_, _) => { });
        }
        foreach (FileTree tree in trees)
        {
            tree.Walk(file => rewriter.Rewrite(file, () => status.Text =
                $"{ByteSize.Text(rewriter.CheckedBytes)} of {ByteSize.Text(totalBytes)} checked, "
                + $"{ByteSize.Text(rewriter.RewrittenBytes)} rewritten: {file.Path}"), rewriter.NoteFailure);
        }
    }
}

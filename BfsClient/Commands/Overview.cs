using System.CommandLine;

namespace BfsClient.Commands;

/// <summary>The help of bfs itself: one line for each command, grouped by task.</summary>
internal static class Overview
{
    private static readonly (string Task, (string Name, string Summary)[] Commands)[] s_groups =
    [
        ("Use the drive", [
            ("mount", "Mount the drive"),
            ("unmount", "Unmount it, once all writes are at the replicas (also: umount)"),
            ("snapshot", "Take, compare and restore snapshots"),
            ("quota", "Limit the space of users and directories"),
            ("encryption", "Encrypt directories, and grant them to machines"),
            ("rewrite", "Convert existing files to copies, code them, or give them a new key")]),
        ("Set up a cluster", [
            ("cluster", "Create, start, stop, tune or enlarge a cluster"),
            ("join", "Make this machine a replica or a client"),
            ("key", "Print a public key, to join without an invitation"),
            ("service", "Have systemd start replicas and drives at boot")]),
        ("Manage its members", [
            ("replica", "Start, stop, move, replace or restore one replica"),
            ("client", "Say who may mount the drive"),
            ("invitation", "List and withdraw invitations"),
            ("administrator", "Say who may change the cluster, and how many must agree"),
            ("sign", "Review and sign a proposed change")]),
        ("Watch it", [
            ("status", "Show the replicas and the health checks"),
            ("top", "Show what a mount on this machine is doing"),
            ("sessions", "Show who has the drive mounted, and who holds locks"),
            ("events", "List view changes, recoveries, accusations and signed changes"),
            ("recoveries", "List past recoveries, and the damage that they repaired"),
            ("metrics", "Serve Prometheus metrics and a status page")]),
        ("Diagnose and repair", [
            ("doctor", "Check this machine and the drive, and say what to do"),
            ("recover", "Restart a replica with new keys, and repair its state"),
            ("fsck", "Check a replica's files"),
            ("rescue", "Write the drive as a tar archive, from one replica's files")]),
        ("Test", [
            ("bench", "Run benchmarks"),
            ("fault", "Cut links between replicas, or make one lie")]),
        ("Get help", [
            ("help", "Show a command's options and examples"),
            ("completion", "Print a completion script for bash, zsh or fish")]),
    ];

    public static void Write(Command root, TextWriter output)
    {
        output.WriteLine(root.Description);
        output.WriteLine();
        output.WriteLine("Usage:");
        output.WriteLine("  bfs COMMAND [OPTION...]");
        output.WriteLine("  bfs [COMMAND] --help");
        output.WriteLine("  bfs --version");
        output.WriteLine();
        foreach ((string task, (string Name, string Summary)[] commands) in s_groups)
        {
            string[] lines = [.. commands.Where(one => CommandTree.Find(root, one.Name) is { Hidden: false })
                .Select(one => $"  {one.Name,-15}{one.Summary}")];
            if (lines.Length > 0)
            {
                Array.ForEach([task + ":", .. lines, ""], output.WriteLine);
            }
        }
    }
}

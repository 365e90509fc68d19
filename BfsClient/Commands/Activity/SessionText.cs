using BfsClient.Commands.Terminal;
using Spectre.Console;

namespace BfsClient.Commands.Activity;

/// <summary>The tables of "bfs sessions".</summary>
internal static class SessionText
{
    public static void Write(IAnsiConsole console, SessionList list)
    {
        if (list.Clients.Count == 0)
        {
            console.WriteLine("no client has the drive mounted");
            return;
        }
        console.Write(TableOf(["client", "state", "last heard", "where", "holds"], list.Clients.Select(Cells)));
        if (list.Locks.Count > 0)
        {
            console.Write(TableOf(["file", "lock", "bytes", "client"], list.Locks.Select(Cells)));
        }
        long locks = list.Clients.Sum(client => (long)client.Locks);
        if (list.Locks.Count >= BfsDrive.Sessions.SessionReport.MaxLocks && locks > list.Locks.Count)
        {
            console.WriteLine($"{list.Locks.Count} of {locks} locks are listed");
        }
    }

    private static string[] Cells(ClientRow client) =>
    [
        $"{client.Id} {client.Name}",
        client.Mounted ? "mounted" : "silent",
        client.LastHeardSeconds is { } seconds ? $"{TimeText.Of((long)(seconds * 1e6))} ago" : "-",
        client.Host is null ? client.Address ?? "-"
            : $"{client.Host}:{client.MountPoint}{(client.Address is null ? "" : $" ({client.Address})")}",
        Holdings(client),
    ];

    private static string[] Cells(LockRow held) =>
    [
        held.Path ?? $"inode {held.Inode}",
        $"{held.Mode} {held.Type}",
        held switch
        {
            { FirstByte: 0, LastByte: null } => "all",
            { LastByte: { } last } => $"{held.FirstByte} to {last}",
            _ => $"from {held.FirstByte}",
        },
        $"{held.Client} {held.Name}",
    ];

    private static string Holdings(ClientRow client)
    {
        string?[] parts =
        [
            client switch
            {
                { HoldsDrive: true } => "the whole drive",
                { HasDelegation: true } => $"a partial delegation ({Count(client.Recalls, "recall") ?? "no recall"})",
                _ => null,
            },
            Count(client.Locks, "lock"),
            Count(client.RemovedOpenFiles, "removed file"),
        ];
        return string.Join(", ", parts.OfType<string>().DefaultIfEmpty("-"));

        static string? Count(int count, string noun) => count == 0 ? null : $"{count} {noun}{(count == 1 ? "" : "s")}";
    }

    private static Table TableOf(string[] headings, IEnumerable<string[]> rows)
    {
        Table table = new Table().Border(TableBorder.Rounded).AddColumns(headings);
        foreach (string[] cells in rows)
        {
            table.AddRow([.. cells.Select(UserText.Markup)]);
        }
        return table;
    }
}

using BfsClient.Mount.Windows;
using BfsCore;
using BfsDrive.Sessions;

namespace BfsClient.Commands.Activity;

/// <summary>The sessions with their clients' names; the JSON of "bfs sessions".</summary>
/// <param name="IsAuthenticated">A member's key was accepted, so locks and hosts are listed.</param>
internal sealed record SessionList(int Replicas, int Answers, bool IsAuthenticated, IReadOnlyList<ClientRow> Clients,
    IReadOnlyList<LockRow> Locks)
{
    public static SessionList Of(DriveSessions sessions, ClusterConfig config, bool isAuthenticated)
    {
        return new SessionList(config.N, sessions.Answers, isAuthenticated,
            [.. sessions.Clients.Select(c => new ClientRow(c.Client.Value, NameOf(c.Client), c.IsMounted,
                c.HeardAgoMillis / 1e3, c.Host, c.Address, c.MountPoint, c.HasDelegation, c.HoldsDrive,
                c.DelegatedChanges, c.Recalls, c.Locks, c.Orphans))],
            [.. sessions.Locks.Select(held => new LockRow(held.Client.Value, NameOf(held.Client), held.Path, held.Inode,
                held.IsFlock ? "flock" : "fcntl", held.IsExclusive ? "exclusive" : "shared", held.First,
                held.Last >= long.MaxValue ? null : held.Last)).Select(DescribeShareMode)]);

        string NameOf(ClientId client) => config.FindClient(client)?.Name ?? "";
    }

    /// <summary>The locks that stand for a Windows handle's share mode are shown by their meaning.</summary>
    private static LockRow DescribeShareMode(LockRow row) =>
        row.Type == "flock" && ShareMode.ActionAt(row.FirstByte) is { } action
            ? row with { Type = action, Mode = row.Mode == "shared" ? "denies" : "open for", FirstByte = 0 } : row;
}

/// <param name="RemovedOpenFiles">Its orphans.</param>
internal sealed record ClientRow(int Id, string Name, bool Mounted, double? LastHeardSeconds, string? Host,
    string? Address, string? MountPoint, bool HasDelegation, bool HoldsDrive, int DelegatedChanges, int Recalls,
    int Locks, int RemovedOpenFiles);

/// <param name="LastByte">Null: to the end of the file, however it grows.</param>
internal sealed record LockRow(int Client, string Name, string? Path, uint Inode, string Type, string Mode,
    ulong FirstByte, ulong? LastByte);

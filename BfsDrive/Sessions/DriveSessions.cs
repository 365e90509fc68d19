using System.Text.Json.Serialization;
using BfsCore;
using BfsCore.Model;

namespace BfsDrive.Sessions;

/// <summary>Who uses the drive, as the replicas say.</summary>
/// <param name="Answers">How many have answered. With a quorum, liars can neither add nor hide anything.</param>
/// <param name="Clients">Those that have not unmounted or hold something, by id.</param>
/// <param name="Locks">Empty without a key. At most <see cref="SessionReport.MaxLocks"/>.</param>
internal sealed record DriveSessions(int Answers, IReadOnlyList<ClientSession> Clients,
    IReadOnlyList<SessionLock> Locks)
{
    /// <summary>
    /// Keeps what enough reports have in common to outnumber those that may be false or stale; null if there are too
    /// few. At most f are, and a replica that does not answer is among the f.
    /// </summary>
    public static DriveSessions? Merge(IReadOnlyList<SessionReport> reports, Quorums quorums)
    {
        int needed = Math.Clamp(reports.Count - quorums.Missing, quorums.Weak, quorums.Missing + 1);
        if (reports.Count < needed)
        {
            return null;
        }
        IEnumerable<ClientSession> clients = reports.SelectMany(report => report.Clients.DistinctBy(c => c.Client))
            .GroupBy(client => client.Client).Where(claims => claims.Count() >= needed)
            .Select(claims => new ClientSession(claims.Key)
            {
                IsMounted = claims.Count(c => c.IsMounted) >= needed,
                HeardAgoMillis = claims.Select(c => c.HeardAgoMillis).Where(ago => ago is not null).Order()
                    .ElementAtOrDefault(needed - 1),
                Locks = AtLeast(claims.Select(c => c.Locks)),
                HasDelegation = claims.Count(c => c.HasDelegation) >= needed,
                HoldsDrive = claims.Count(c => c.HoldsDrive) >= needed,
                DelegatedChanges = AtLeast(claims.Select(c => c.DelegatedChanges)),
                Recalls = AtLeast(claims.Select(c => c.Recalls)),
                Orphans = AtLeast(claims.Select(c => c.Orphans)),
                Address = Agreed(claims.Select(c => c.Address)),
                Host = Agreed(claims.Select(c => c.Host)),
                MountPoint = Agreed(claims.Select(c => c.MountPoint)),
            });
        IEnumerable<SessionLock> locks = reports.SelectMany(report => report.Locks.DistinctBy(WithoutPath))
            .GroupBy(WithoutPath).Where(claims => claims.Count() >= needed)
            .Select(claims => claims.Key with { Path = Agreed(claims.Select(held => held.Path)) });
        return new DriveSessions(reports.Count, [.. clients.OrderBy(client => client.Client.Value)],
            [.. locks.OrderBy(held => held.Path, StringComparer.Ordinal)
                .ThenBy(held => (held.Inode, held.First, held.Client.Value, held.IsFlock))]);

        int AtLeast(IEnumerable<int> counts) => counts.OrderDescending().ElementAt(needed - 1);

        string? Agreed(IEnumerable<string?> texts) => texts.OfType<string>().CountBy(text => text)
            .Where(claim => claim.Value >= needed).OrderBy(claim => claim.Key, StringComparer.Ordinal)
            .Select(claim => claim.Key).FirstOrDefault();

        static SessionLock WithoutPath(SessionLock held) => held with { Path = null };
    }
}

/// <summary>One client's session. Its name is in the configuration.</summary>
/// <param name="Client">Required, so that a liar's JSON cannot make an object of every three bytes.</param>
internal sealed record ClientSession([property: JsonRequired] ClientId Client)
{
    /// <summary>It has been heard lately, and has not unmounted.</summary>
    public bool IsMounted { get; init; }

    /// <summary>Null if the replicas have not heard it since they started.</summary>
    public long? HeardAgoMillis { get; init; }

    public int Locks { get; init; }

    public bool HasDelegation { get; init; }

    /// <summary>Its delegation covers the whole drive.</summary>
    public bool HoldsDrive { get; init; }

    /// <summary>Changes that it has written back under its present delegation.</summary>
    public int DelegatedChanges { get; init; }

    /// <summary>How often it has returned a part of its present delegation.</summary>
    public int Recalls { get; init; }

    /// <summary>Files that it has removed and still has open.</summary>
    public int Orphans { get; init; }

    /// <summary>As the replicas see it. This and the following are null without a key, or if unknown.</summary>
    public string? Address { get; init; }

    /// <summary>As the mount says.</summary>
    public string? Host { get; init; }

    /// <summary>As the mount says.</summary>
    public string? MountPoint { get; init; }
}

/// <summary>A lock that programs of a client hold.</summary>
/// <param name="Path">From the drive's root, printable; null if it is unknown, or hidden from the asker.</param>
/// <param name="IsFlock">Of flock(2), and not of fcntl(2).</param>
/// <param name="Last">The last byte; from <see cref="long.MaxValue"/> on, the end of the file.</param>
internal sealed record SessionLock([property: JsonRequired] ClientId Client, uint Inode, string? Path,
    bool IsExclusive, bool IsFlock, ulong First, ulong Last);

using BfsClient.Commands.Relays;
using BfsClient.Commands.Terminal;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>Turns a path as people type it into the one that RestoreSnapshot takes.</summary>
/// <param name="mountPoints">Of this drive, where it is known which directory they show.</param>
/// <param name="allMountPoints">Of all BFS drives on this machine.</param>
/// <param name="resolve">Makes a path absolute.</param>
internal sealed class RestorePath(IReadOnlyList<string> mountPoints, IReadOnlyList<string> allMountPoints,
    Func<string, string> resolve)
{
    private static readonly char[] s_separators = ['/', Path.DirectorySeparatorChar];

    /// <summary>Those of this drive's mount points that show another snapshot than the one to restore.</summary>
    public IReadOnlyList<string> OfOtherSnapshots { get; init; } = [];

    /// <summary>By mount point, the directory of the drive that it shows; the root if it is not listed.</summary>
    public IReadOnlyDictionary<string, string> Tops { get; init; } = new Dictionary<string, string>();

    /// <summary>The mount point onto which a path leads; null if there is none.</summary>
    public string? MountPointOf(string typed) =>
        MountFinder.Containing(resolve(typed), mountPoints.Concat(allMountPoints));

    /// <summary>
    /// A path that leads onto the mounted drive means what it means to the shell. Any other begins at the drive's root.
    /// </summary>
    /// <param name="snapshot">Its directory in .snapshots stands for the root; null if a real entry hides that.</param>
    /// <returns>Names with single slashes between them; empty for the whole drive.</returns>
    /// <exception cref="CommandException">It is ambiguous, or no path of this drive.</exception>
    public string Parse(string typed, string? snapshot)
    {
        if (typed.Length == 0)
        {
            throw UsageError.Of("PATH is empty; leave it out to restore the whole drive");
        }
        string resolved = resolve(typed);
        string? mountPoint = MountPointOf(typed);
        if (mountPoint is not null && !mountPoints.Contains(mountPoint))
        {
            throw UsageError.Of($"{typed} is on {mountPoint}, which is not where this cluster's drive was mounted, "
                + "or is a bind mount; name its cluster with --cluster, or give the path from the drive's root, "
                + "beginning with a slash");
        }
        if (mountPoint is not null && OfOtherSnapshots.Contains(mountPoint))
        {
            throw UsageError.Of($"{typed} is on the mount of another snapshot, and a restore changes the live drive; "
                + "give the path there");
        }
        string fromRoot = mountPoint is null ? typed
            : $"{Tops.GetValueOrDefault(mountPoint)}/{resolved[Math.Min(mountPoint.Length, resolved.Length)..]}";
        string[] names =
            [.. fromRoot.Split(s_separators, StringSplitOptions.RemoveEmptyEntries).Where(name => name != ".")];
        if (mountPoint is null && (names.Contains("..") || (names.Length == 0 && typed[0] == '.')))
        {
            throw UsageError.Of(
                $"{typed} is not on the drive; give the path from the drive's root, as in /projects/thesis");
        }
        if (typed.Split(s_separators).SkipWhile(name => name is "" or "." or "..").Contains(".."))
        {
            throw UsageError.Of(
                $"{typed} has \"..\" after a name, which may be a symbolic link; give the path without it");
        }
        if (snapshot is not null && names is [".snapshots", ..])
        {
            names = names is [_, var name, .. var rest] && name == snapshot ? rest
                : throw UsageError.Of($"{typed} is not in the snapshot \"{snapshot}\"; name the same snapshot in both");
        }
        string path = string.Join('/', names);
        return RawPath.Encode(path).Length <= SnapshotWire.MaxPathBytes ? path
            : throw UsageError.Of(
                $"PATH has more than {SnapshotWire.MaxPathBytes} bytes; restore a directory above it");
    }
}

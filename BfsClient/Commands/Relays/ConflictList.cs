using System.Globalization;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Relays;

/// <param name="Text">Names the file, and what has become of this machine's change.</param>
internal sealed record ListedConflict(DateTimeOffset Time, string Text);

/// <summary>
/// The conflicts of this machine's mounts, one line each, so that the status can name them without a call
/// on the drive. Each client has its own list, which only its relay writes.
/// </summary>
internal static class ConflictList
{
    private const string Extension = ".conflicts";

    /// <summary>A conflict is named for this long.</summary>
    private static readonly TimeSpan s_lifetime = TimeSpan.FromDays(7);

    /// <param name="text">One line.</param>
    /// <exception cref="IOException">The disk refuses it.</exception>
    public static void Add(ClusterDirectory directory, ClientId client, DateTimeOffset time, string text)
    {
        string path = Path.Combine(directory.Clients, $"{client.Value}{Extension}");
        bool isOutdated = File.Exists(path) && time - File.GetLastWriteTimeUtc(path) > s_lifetime;
        FileStreamOptions options = new()
        {
            Mode = isOutdated ? FileMode.Create : FileMode.Append,
            Access = FileAccess.Write,
            Share = FileShare.Read,
        };
        if (!OperatingSystem.IsWindows())
        {
            // It may name encrypted files.
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        }
        using StreamWriter writer = new(path, options);
        writer.Write(string.Create(CultureInfo.InvariantCulture, $"{time:O} {text}\n"));
    }

    /// <summary>Those of the last week, the newest first; none if they are another user's.</summary>
    public static IReadOnlyList<ListedConflict> Recent(ClusterDirectory directory, DateTimeOffset now)
    {
        try
        {
            return [.. Directory.EnumerateFiles(directory.Clients, "*" + Extension).SelectMany(File.ReadLines)
                .Select(Parse).OfType<ListedConflict>().Where(conflict => now - conflict.Time < s_lifetime)
                .OrderByDescending(conflict => conflict.Time)];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }

    private static ListedConflict? Parse(string line) => line.Split(' ', 2) is [var date, var text]
        && DateTimeOffset.TryParse(date, CultureInfo.InvariantCulture, out DateTimeOffset time)
            ? new ListedConflict(time, text) : null;
}

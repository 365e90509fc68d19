using System.Globalization;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Members;

/// <summary>When an invitation expires.</summary>
internal static class Expiry
{
    public const int MaxDays = 30;

    /// <param name="text">A duration such as 30m, 12 hours or 7d.</param>
    /// <exception cref="CommandException">It is none, or too long.</exception>
    public static DateTimeOffset After(string text)
    {
        decimal seconds = Duration.SecondsIn(text) ?? 0;
        return seconds is >= 1 and <= MaxDays * TimeSpan.SecondsPerDay
            ? DateTimeOffset.FromUnixTimeSeconds(DateTimeOffset.UtcNow.ToUnixTimeSeconds() + (long)seconds + 1)
            : throw UsageError.Of(
                $"--expires '{text}' is no duration of at most {MaxDays} days; write for example {Duration.Examples}");
    }

    public static DateTime Of(MemberChange invitation) =>
        DateTime.UnixEpoch.AddTicks(invitation.ExpiresNanos / TimeSpan.NanosecondsPerTick);

    /// <summary>In UTC: the machines may be in different time zones.</summary>
    public static string Text(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss 'UTC'", CultureInfo.InvariantCulture);
}

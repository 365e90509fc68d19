using BfsClient.Commands.Members;
using BfsClient.Commands.Status;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Events;

/// <summary>The latest signed changes. They have no dates, and get those at which this machine stored them.</summary>
internal static class ChangeEvents
{
    public static List<ClusterEvent> Of(ClusterDirectory directory, ClusterConfig members, int count,
        DateTimeOffset now)
    {
        var events = new List<ClusterEvent>();
        ClusterConfig before = members.After(members.Changes.SkipLast(count));
        foreach (MemberChange change in members.Changes.TakeLast(count))
        {
            var file = new FileInfo(MemberFiles.PathOf(directory, change.Number));
            events.Add(new ClusterEvent(file.Exists ? file.LastWriteTimeUtc : now, EventKind.Change, HealthLevel.Ok,
                change.Principal is >= 0 and < Limits.FirstClientId ? change.Principal : null,
                $"change {change.Number}: {ChangeText.Summary(before, change)}"));
            before = before.Then([change]);
        }
        // A machine that catches up may store them in any order.
        for (int i = events.Count - 2; i >= 0; i--)
        {
            if (events[i].Time > events[i + 1].Time)
            {
                events[i] = events[i] with { Time = events[i + 1].Time };
            }
        }
        return events;
    }

    /// <summary>The last registration of each place, at its agreed time.</summary>
    public static IEnumerable<ClusterEvent> OfRegistry(ClusterConfig members)
    {
        foreach (Registration record in members.Registry.Records)
        {
            if (members.FindClient(new ClientId(record.Principal)) is not { } place)
            {
                continue;
            }
            string name = place.Generation == record.Generation ? $" \"{UserText.Of(place.Name)}\"" : "";
            yield return new ClusterEvent(DateTimeOffset.FromUnixTimeSeconds(record.Seconds), EventKind.Change,
                HealthLevel.Ok, null, record switch
                {
                    { HasLapsed: true } => $"client {record.Principal}{name} was revoked after its silence",
                    { Owner: not 0 } => $"client {record.Owner} mounted once more, as client {record.Principal}",
                    _ => $"client {record.Principal}{name} joined by the invitation of change {record.Invitation}",
                });
        }
    }
}

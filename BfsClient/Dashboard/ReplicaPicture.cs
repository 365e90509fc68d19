using BfsClient.Commands.Status;
using BfsCore;
using BfsCore.Messages.Misbehavior;
using BfsCore.Net.Calls;
using static System.FormattableString;

namespace BfsClient.Dashboard;

/// <summary>The replicas on a ring, with their roles and the links between them, as SVG.</summary>
internal static class ReplicaPicture
{
    private const int Width = 380;
    private const int Height = 280;
    private const int RingWidth = 140;
    private const int RingHeight = 84;

    /// <summary>With more replicas, labels would overlap. Colors and tooltips remain.</summary>
    private const int MaxLabelled = 10;

    private const int MaxHostLength = 20;

    public static Html Of(ClusterStatus status)
    {
        int[] ids = [.. Enumerable.Range(0, status.Config.N)];
        Html picture = Html.Tag("svg", Html.Join(
            [
                .. ids.SelectMany(a => ids[(a + 1)..].Select(b => Link(status, a, b))),
                .. ids.Select(id => Node(status, id)),
            ]),
            ("viewBox", $"0 0 {Width} {Height}"), ("role", "group"), ("aria-label", "The replicas and their links"));
        return Html.Titled("picture", "Replicas", picture);
    }

    /// <summary>A few words, and the level that gives them their color.</summary>
    internal static (string Text, string Level) RoleOf(ClusterStatus status, int id)
    {
        string role = status.IsPrimary(new ReplicaId(id)) ? "primary" : "backup";
        if (status.Misbehavior.Faulty.Contains(id))
        {
            return ("lied", "critical");
        }
        if (status.IsRecovering(id))
        {
            return ("recovering", status.IsRecoveringOnTime(id) ? "busy" : "warning");
        }
        if (status.Answers[id] is not { } answer)
        {
            return ("unreachable", "down");
        }
        if (status.TransferOf(id) is { } transfer)
        {
            return (transfer.Percent is { } percent ? $"rebuilding, {percent} %" : "rebuilding", "warning");
        }
        bool isAccused = status.Misbehavior.Charges.Any(c => c.Accused == id && c.State != ChargeState.Ended);
        return answer switch
        {
            { IsBlank: true } or { Activity: ReplicaActivity.Silent } => ("does not vote", "warning"),
            { ViewChanging: true } => ("changing views", "warning"),
            _ when !status.HasQuorum => ("waiting", "warning"),
            _ when !status.IsInService(id) => ("behind", "warning"),
            _ when !status.IsDependable(id) => ("cannot save", "warning"),
            _ when status.Redundancy.Lacking.Contains(id) => ($"{role}, rebuilding", "warning"),
            _ when isAccused => ($"{role}, accused", "warning"),
            _ => (role, "ok"),
        };
    }

    /// <summary>Clockwise from the upper left.</summary>
    private static (double X, double Y) PositionOf(int id, int n)
    {
        double angle = (2 * Math.PI * (id - (n % 2 == 0 ? 0.5 : 0))) / n;
        double reach = n == 1 ? 0 : 1;
        return ((Width / 2.0) + (reach * RingWidth * Math.Sin(angle)),
            (Height / 2.0) - (reach * RingHeight * Math.Cos(angle)));
    }

    private static Html Link(ClusterStatus status, int a, int b)
    {
        (string style, string text) = (status.Answers[a], status.Answers[b]) switch
        {
            (null, _) or (_, null) => ("unknown", "unknown"),
            _ when Misses(a, b) || Misses(b, a) => ("broken", "broken"),
            _ when status.Links[a]?.ElementAtOrDefault(b) is { Sent: > 0 } link =>
                ("working", Invariant($"round trip of {link.RoundTripMicros / 1e3:F1} ms")),
            _ => ("working", "working"),
        };
        ((double x1, double y1), (double x2, double y2)) =
            (PositionOf(a, status.Config.N), PositionOf(b, status.Config.N));
        return Html.Tag("line", Html.Tag("title", $"link between replicas {a} and {b}: {text}"),
            ("class", "link " + style), ("x1", x1), ("y1", y1), ("x2", x2), ("y2", y2));

        bool Misses(int listener, int peer) => status.Unheard(listener).Contains(peer) && status.HasRunAWhile(peer);
    }

    private static Html Node(ClusterStatus status, int id)
    {
        int n = status.Config.N;
        ReplicaInfo replica = status.Config.Replicas[id];
        (double x, double y) = PositionOf(id, n);
        (string role, string level) = RoleOf(status, id);
        double radius = Math.Min(22, 160.0 / n), labelY = y < Height / 2.0 ? y - radius - 23 : y + radius + 18;
        string activity = status.Answers[id] is { } answer ? status.Activity(answer) : status.Unreachable(replica.Id);
        string host = replica.Host.Length > MaxHostLength ? replica.Host[..(MaxHostLength - 1)] + "…" : replica.Host;
        Html[] labels = n > MaxLabelled ? [] : [Text(role, "role", labelY), Text(host, "host", labelY + 15)];
        return Html.Tag("g", Html.Join(
            [
                Html.Tag("title", $"replica {id} at {replica.Host}:{replica.Port}: {activity}"),
                Html.Tag("circle", "", ("cx", x), ("cy", y), ("r", radius)), Text($"{id}", "id", y), .. labels,
            ]),
            ("class", $"replica {level}{(status.IsPrimary(replica.Id) ? " primary" : "")}"));

        Html Text(string text, string style, double at) =>
            Html.Tag("text", text, ("class", style), ("x", x), ("y", at));
    }
}

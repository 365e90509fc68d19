using BfsClient.Commands.Status;

namespace BfsClient.Dashboard;

/// <summary>A sample as a page. Only the plots need its scripts, and it loads nothing from other servers.</summary>
internal static class StatusPage
{
    public const string ContentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "
        + "img-src data:; base-uri 'none'; frame-ancestors 'none'";

    public static string Write(MonitoringSample sample)
    {
        ClusterStatus status = sample.Status;
        IReadOnlyList<HealthCheck> checks = status.Checks;
        Html title = $"{PageVerdict.LevelOf(checks)} · {(sample.Name.Length > 0 ? sample.Name + " · " : "")}BFS";
        return $"""
            <!doctype html>
            <html lang="en">
            <head>
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <noscript><meta http-equiv="refresh" content="5"></noscript>
            <title>{title}</title>
            <link rel="icon" href="data:,">
            <link rel="stylesheet" href="page.css">
            <script type="module" src="page.js"></script>
            </head>
            <body>
            <p id="stale" role="alert" hidden></p>
            <main>
            {PageVerdict.Summary(sample, checks)}
            <div id="overview">
            {PageVerdict.Attention(status, checks)}{ReplicaPicture.Of(status)}
            {PageGauges.Capacity(status)}{PageGauges.Throughput(sample.Trend)}
            </div>
            {PageLists.Events(sample.Events)}
            <div class="columns">
            {PageLists.Snapshots(status.Drive)}{PageLists.Proposals(sample.Proposals)}
            </div>
            {PageLists.Clients(sample)}{PageLists.Mounts(sample)}
            <section>
            <h2>Last hour</h2>
            <div id="plots"><noscript>The plots need JavaScript.</noscript></div>
            </section>
            {PageDetails.Replicas(status)}{PageDetails.Misbehavior(status.Misbehavior.Charges)}
            {PageDetails.Usage(status.Usage)}{PageDetails.Checks(checks)}
            </main>
            <footer>
            <a href="health">health</a> · <a href="metrics">metrics</a> · <a href="alerts.yml">alert rules</a> ·
            <a href="dashboard.json">Grafana dashboard</a>
            </footer>
            </body>
            </html>

            """;
    }
}

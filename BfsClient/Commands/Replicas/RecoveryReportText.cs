using System.Globalization;
using BfsClient.Commands.Terminal;
using BfsCore.Host;
using BfsCore.Supervisor;
using Spectre.Console;
using static System.FormattableString;

namespace BfsClient.Commands.Replicas;

internal static class RecoveryReportText
{
    /// <summary>At most this many damaged pages are listed; the record has more.</summary>
    private const int MaxNamed = 40;

    /// <summary>One recovery: its phases as in Table 8.11, and what it found.</summary>
    public static void Write(IAnsiConsole console, RecoveryRecord record)
    {
        Table phases = new Table().Border(TableBorder.Rounded).AddColumn("phase")
            .AddColumn(new TableColumn("ms").RightAligned());
        foreach (PhaseTime phase in record.Phases)
        {
            phases.AddRow(UserText.Markup(phase.Name), Invariant($"{phase.Millis:F1}"));
        }
        phases.AddRow("[bold]total[/]", Invariant($"[bold]{record.TotalMillis:F1}[/]"));
        console.Write(phases);
        foreach (string line in Findings(record))
        {
            console.WriteLine(UserText.Of(line));
        }
    }

    /// <summary>What a recovery did and found, in lines.</summary>
    public static IEnumerable<string> Findings(RecoveryRecord record)
    {
        yield return record.ViewBefore == record.ViewAfter ? Invariant($"view {record.ViewAfter}")
            : Invariant($"view {record.ViewBefore} before, {record.ViewAfter} after")
                + (record.HandedOver ? ": it was the primary and handed over" : "");
        if (record.Point > 0)
        {
            yield return Invariant(
                $"recovery point: batch {record.Point} (H_M {record.Bound}, n_R {record.RequestSeq})");
        }
        yield return Invariant(
            $"{record.MemoryPagesChecked} pages checked in memory and {record.PagesChecked} on disk, ")
            + Invariant($"{record.PagesCorrupt} damaged, {record.PagesFetched} fetched");
        foreach (CorruptPage page in record.CorruptPages.Take(MaxNamed))
        {
            yield return Invariant($"  page {page.Page}: {page.What ?? "unknown"}");
        }
        if (record.CorruptPages.Count > MaxNamed)
        {
            yield return Invariant(
                $"  and {record.CorruptPages.Count - MaxNamed} more: bfs recoveries {record.Replica} --json");
        }
        if (record.DamagedFragments is { } fragments)
        {
            IReadOnlyList<uint> slots = fragments.Slots ?? [];
            yield return $"{Fragments(fragments)} damaged, in slot{(slots.Count == 1 ? "" : "s")} "
                + string.Join(", ", slots) + (fragments.Count > slots.Count ? " and others" : "")
                + "; bfs status --wait 600 returns when the replica has rebuilt them";
        }
        foreach (string path in record.SavedPages)
        {
            yield return "damaged pages were copied to " + path;
        }
        foreach (TamperedFile file in record.ProgramFiles)
        {
            yield return $"program file {file.Name}: {file.Problem}, "
                + (file.Problem == "extra" ? "removed" : "restored")
                + (file.SavedAs is { } path ? $"; copied to {path}" : "");
        }
        if (record.StateSetAside is { } aside)
        {
            yield return "its damaged state was moved to " + aside;
        }
        if (record.Alarm)
        {
            yield return "ALARM: it stood still for longer than recoveryAlarmSeconds allows";
        }
    }

    public static Table Table(IEnumerable<RecoveryRecord> records)
    {
        Table table = new Table().Border(TableBorder.Rounded)
            .AddColumns("time (UTC)", "replica", "cause", "outcome", "s", "view", "damaged pages", "program files");
        foreach (RecoveryRecord record in records)
        {
            table.AddRow(
                record.Time.ToString("yyyy-MM-dd HH:mm:ss", CultureInfo.InvariantCulture),
                record.Replica.ToString(CultureInfo.InvariantCulture),
                UserText.Markup(record.Who is { } who ? $"{record.Cause}: {who}" : record.Cause),
                (record.Error is null ? "" : "[red]") + UserText.Markup(record.Outcome + (record.Error is { } e
                    ? ": " + e : ""))
                    + (record.Error is null ? "" : "[/]") + (record.Alarm ? " [red](ALARM)[/]" : "")
                    + (record.StateSetAside is null ? "" : " [red](state set aside)[/]"),
                record.Phases.Count == 0 ? "" : Invariant($"{record.TotalMillis / 1000:F2}"),
                record.ViewBefore == record.ViewAfter
                    ? Invariant($"{record.ViewAfter}") : Invariant($"{record.ViewBefore} -> {record.ViewAfter}"),
                UserText.Markup(Damage(record)),
                UserText.Markup(string.Join(", ", record.ProgramFiles.Select(f => $"{f.Name} {f.Problem}"))));
        }
        return table;
    }

    private static string Fragments(DamagedFragments fragments) =>
        Invariant($"{fragments.Count} fragment{(fragments.Count == 1 ? "" : "s")}");

    private static string Damage(RecoveryRecord record) => record.DamagedFragments is { } fragments
        ? (record.PagesCorrupt == 0 ? "" : $"{Pages(record)}; ") + Fragments(fragments) : Pages(record);

    private static string Pages(RecoveryRecord record)
    {
        string[] owners = [.. record.CorruptPages.Select(p => p.What).OfType<string>().Distinct()];
        if (record.PagesCorrupt == 0)
        {
            return "";
        }
        string named = owners.Length == 0 ? "" : ": " + string.Join("; ", owners.Take(3));
        string more = owners.Length > 3 ? Invariant($"; and {owners.Length - 3} more") : "";
        return Invariant($"{record.PagesCorrupt}{named}{more}");
    }
}

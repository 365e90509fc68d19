using static System.FormattableString;

namespace BfsClient.Dashboard;

/// <summary>Numbers and phrases that several parts of the status page use.</summary>
internal static class PageText
{
    public static Html Unknown => Html.Note("Unknown: too few replicas answer.");

    public static string Count(long count) => Invariant($"{count:N0}");

    public static string Percent(long part, long whole) =>
        HistoryPoint.Percent(part, whole) is { } percent ? Invariant($"{percent:F1} %") : "";

    /// <summary>In powers of 1000, like the rates of state transfers.</summary>
    public static string Rate(double bytesPerSecond) => bytesPerSecond switch
    {
        < 1e6 => Invariant($"{bytesPerSecond / 1e3:F0} kB/s"),
        < 1e9 => Invariant($"{bytesPerSecond / 1e6:F1} MB/s"),
        _ => Invariant($"{bytesPerSecond / 1e9:F1} GB/s"),
    };

    /// <summary>A large number with its label, and perhaps more below.</summary>
    public static Html Figure(string label, string value, params Html[] below) => Html.Element("div",
        Html.Join([Html.Element("span", label, "note"), Html.Element("strong", value), .. below]), "figure");
}

using System.Net;
using BfsClient.Commands.Terminal;
using static System.FormattableString;

namespace BfsClient.Dashboard;

/// <summary>A piece of markup. A string becomes one only by being escaped, so names and messages stay text.</summary>
internal sealed class Html
{
    private readonly string _markup;

    private Html(string markup) => _markup = markup;

    public static implicit operator Html(string? text) => new(WebUtility.HtmlEncode(UserText.Of(text ?? "")));

    public static Html Join(params IEnumerable<Html> parts) => new(string.Concat(parts));

    /// <param name="tag">A literal.</param>
    public static Html Element(string tag, Html content, Html? style = null) =>
        new($"<{tag}{(style is null ? "" : $" class=\"{style}\"")}>{content}</{tag}>\n");

    /// <summary>An element with attributes, as for SVG. Numbers get one decimal.</summary>
    /// <param name="tag">A literal, as are the attributes' names.</param>
    public static Html Tag(string tag, Html content, params (string Name, object Value)[] attributes) => new(
        $"<{tag}{string.Concat(attributes.Select(a => $" {a.Name}=\"{(Html)Invariant($"{a.Value:0.#}")}\""))}>"
            + $"{content}</{tag}>");

    /// <summary>A part of the page that page.js keeps current.</summary>
    public static Html Section(Html id, params IEnumerable<Html> content) =>
        new($"<section id=\"{id}\" data-live>\n{Join(content)}</section>\n");

    public static Html Titled(Html id, Html heading, params Html[] content) =>
        Section(id, [Element("h2", heading), .. content]);

    public static Html Note(string text) => Element("p", text, "note");

    /// <summary>In UTC; page.js shows it in the browser's zone.</summary>
    public static Html Time(DateTimeOffset time) =>
        new(Invariant($"<time datetime=\"{time.UtcDateTime:s}Z\">{time.UtcDateTime:yyyy-MM-dd HH:mm:ss} UTC</time>"));

    public static Html Table(Html[] columns, IEnumerable<Html[]> rows) =>
        Table(columns, rows.Select(cells => (cells, (Html?)null)));

    /// <summary>Each cell names its column, for narrow screens.</summary>
    public static Html Table(Html[] columns, IEnumerable<(Html[] Cells, Html? Style)> rows) => Element("table", Join(
    [
        Element("thead", Element("tr", Join(columns.Select(name => new Html($"<th>{name}</th>"))))),
        .. rows.Select(row => Element("tr",
            Join(columns.Select((name, i) =>
                new Html($"<td data-name=\"{name}\">{row.Cells.ElementAtOrDefault(i)}</td>"))), row.Style)),
    ]));

    public override string ToString() => _markup;
}

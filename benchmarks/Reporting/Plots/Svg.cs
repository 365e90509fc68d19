using System.Globalization;
using System.Net;
using System.Text;

namespace BfsBench;

/// <summary>Builds an SVG image. Coordinates are pixels from the upper left corner.</summary>
internal sealed class Svg(double width, double height)
{
    private const double CaptionSize = 12;
    private const double CaptionLeading = 17;
    private const double CaptionMargin = 14;

    /// <summary>The approximate width of a letter, relative to the font size.</summary>
    private const double LetterWidth = 0.56;

    private readonly StringBuilder _elements = new();

    public void Line(double x1, double y1, double x2, double y2, string color, double strokeWidth = 1,
        string dashes = "")
    {
        string drawn = string.Create(CultureInfo.InvariantCulture,
            $"stroke=\"{color}\" stroke-width=\"{strokeWidth:0.#}\"{Dashes(dashes)}");
        Append($"<line x1=\"{x1:0.#}\" y1=\"{y1:0.#}\" x2=\"{x2:0.#}\" y2=\"{y2:0.#}\" {drawn}/>");
    }

    public void Path(IEnumerable<(double X, double Y)> points, string color, string dashes = "")
    {
        string all =
            string.Join(' ', points.Select(p => string.Create(CultureInfo.InvariantCulture, $"{p.X:0.#},{p.Y:0.#}")));
        Append($"<polyline points=\"{all}\" fill=\"none\" stroke=\"{color}\" stroke-width=\"2\"{Dashes(dashes)}/>");
    }

    public void Circle(double x, double y, double radius, string color) =>
        Append($"<circle cx=\"{x:0.#}\" cy=\"{y:0.#}\" r=\"{radius:0.#}\" fill=\"{color}\"/>");

    /// <param name="tip">Shown when the mouse rests on it.</param>
    public void Box(double x, double y, double boxWidth, double boxHeight, string color, string tip = "")
    {
        string size = string.Create(CultureInfo.InvariantCulture,
            $"width=\"{boxWidth:0.#}\" height=\"{Math.Max(0, boxHeight):0.#}\"");
        Append($"<rect x=\"{x:0.#}\" y=\"{y:0.#}\" {size} fill=\"{color}\"><title>{Escape(tip)}</title></rect>");
    }

    /// <param name="anchor">start, middle or end: what of the text is at the point.</param>
    /// <param name="turned">Written upwards.</param>
    public void Text(double x, double y, string text, string anchor = "start", double size = 12, bool turned = false,
        bool bold = false) =>
        Append($"{Written(x, y, text, anchor, size, turned, bold)}");

    /// <summary>Returns the complete element, with a caption below.</summary>
    public string Close(string caption = "")
    {
        string[] lines = [.. Lines(caption, (int)((width - (2 * CaptionMargin)) / (CaptionSize * LetterWidth)))];
        double all = height + (lines.Length * CaptionLeading) + (lines.Length == 0 ? 0 : CaptionMargin);
        return string.Create(CultureInfo.InvariantCulture,
            $"<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width:0} {all:0}\" width=\"{width:0}\" "
            + $"height=\"{all:0}\" "
            + $"font-family=\"sans-serif\" role=\"img\"><rect width=\"100%\" height=\"100%\" "
            + $"fill=\"#ffffff\"/>\n{_elements}")
            + string.Concat(lines.Select((line, i) => Written(CaptionMargin, height + ((i + 0.8) * CaptionLeading),
                line, "start", CaptionSize, turned: false, bold: false) + "\n"))
            + "</svg>\n";
    }

    private static string Written(double x, double y, string text, string anchor, double size, bool turned, bool bold)
    {
        string turn = turned
            ? string.Create(CultureInfo.InvariantCulture, $" transform=\"rotate(-90 {x:0.#} {y:0.#})\"") : "";
        return string.Create(CultureInfo.InvariantCulture,
            $"<text x=\"{x:0.#}\" y=\"{y:0.#}\" text-anchor=\"{anchor}\" "
            + $"font-size=\"{size:0.#}\"{(bold ? " font-weight=\"bold\"" : "")}{turn}>{Escape(text)}</text>");
    }

    /// <summary>Wraps a text at word boundaries.</summary>
    private static IEnumerable<string> Lines(string text, int most)
    {
        while (text.Length > most && text.LastIndexOf(' ', most) is > 0 and int space)
        {
            yield return text[..space];
            text = text[(space + 1)..];
        }
        if (text.Length > 0)
        {
            yield return text;
        }
    }

    private void Append(FormattableString element) =>
        _elements.Append(FormattableString.Invariant(element)).Append('\n');

    private static string Dashes(string dashes) => dashes.Length == 0 ? "" : $" stroke-dasharray=\"{dashes}\"";

    private static string Escape(string text) => WebUtility.HtmlEncode(text);
}

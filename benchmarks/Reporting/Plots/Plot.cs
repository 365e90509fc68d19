using System.Text.RegularExpressions;
using OxyPlot;

namespace BfsBench;

/// <summary>A chart, and a caption that says what it shows.</summary>
/// <param name="Height">In pixels.</param>
internal sealed record Plot(PlotModel Model, int Height)
{
    private const int Width = 820;

    /// <summary>The title without what is in brackets.</summary>
    public string FileName => Regex.Replace(Regex.Replace(Model.Title, @"\([^)]*\)", ""), "[^A-Za-z0-9]+", "-")
        .Trim('-').ToLowerInvariant() + ".svg";

    /// <summary>Writes the caption below the title, in lines that fit.</summary>
    public Plot WithCaption(string caption)
    {
        Model.Subtitle = string.Join('\n', Regex.Matches(caption, @"\S.{0,119}(?= |$)").Select(line => line.Value));
        return this;
    }

    public string ToSvg() => new SvgExporter
    {
        Width = Width,
        Height = Height,
        TextMeasurer = new PixelMeasurer(),
        UseVerticalTextAlignmentWorkaround = true,
    }.ExportToString(Model);

    /// <summary>OxyPlot's own measurer gives points instead of pixels, so that texts would overlap.</summary>
    private sealed class PixelMeasurer() : PdfRenderContext(1, 1, OxyColors.White)
    {
        public override OxySize MeasureText(string text, string fontFamily, double fontSize, double fontWeight) =>
            base.MeasureText(text, fontFamily, fontSize * 96 / 72, fontWeight);
    }
}

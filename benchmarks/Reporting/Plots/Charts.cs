using System.Globalization;
using OxyPlot;
using OxyPlot.Axes;
using OxyPlot.Legends;
using OxyPlot.Series;

namespace BfsBench;

/// <summary>One line of a chart.</summary>
internal sealed record Series(string Name, IReadOnlyList<(double X, double Y)> Points);

/// <summary>One category of a bar chart, with a value for each name of the legend.</summary>
internal sealed record BarGroup(string Name, IReadOnlyList<(string Name, double Value)> Bars);

/// <summary>Sets up OxyPlot's charts. Bars are horizontal, which leaves room for names and values.</summary>
internal static class Charts
{
    private const int FramePixels = 170;
    private const int BarPixels = 18;

    public static Plot Lines(string title, string xTitle, string yTitle, IEnumerable<Series> lines,
        bool logarithmicX = false)
    {
        Axis x = logarithmicX ? new LogarithmicAxis() : new LinearAxis { Minimum = 0 };
        (x.Position, x.Title) = (AxisPosition.Bottom, xTitle);
        PlotModel model = NewModel(title, x,
            new LinearAxis { Title = yTitle, Minimum = 0, MaximumPadding = 0.1, MajorGridlineStyle = LineStyle.Solid });
        foreach (Series line in lines)
        {
            model.Series.Add(new LineSeries
            {
                Title = line.Name,
                ItemsSource = line.Points.Select(p => new DataPoint(p.X, p.Y)).OrderBy(p => p.X),
                Color = ColorOf(line.Name),
                LineStyle = line.Name.EndsWith("read-only", StringComparison.Ordinal)
                    ? LineStyle.Dash : LineStyle.Solid,
                MarkerType = MarkerType.Circle,
            });
        }
        return new Plot(model, Height: 440);
    }

    /// <summary>The bars of a group are side by side, each with its value.</summary>
    public static Plot Bars(string title, string groupTitle, string valueTitle, IReadOnlyList<BarGroup> groups,
        bool logarithmic = false)
    {
        Axis values = ValueAxis(valueTitle, groups.SelectMany(g => g.Bars).Select(b => b.Value), logarithmic);
        PlotModel model = NewModel(title, Categories(groupTitle, groups.Select(g => g.Name)), values);
        foreach (IGrouping<string, Bar> bars in BarsByName(groups))
        {
            model.Series.Add(new BarSeries
            {
                Title = bars.Key,
                ItemsSource = bars,
                FillColor = ColorOf(bars.Key),
                BaseValue = values.Minimum,
                LabelFormatString = Bar.LabelFormat,
                LabelMargin = 4,
            });
        }
        model.IsLegendVisible = groups.Any(g => g.Bars.Any(b => b.Name.Length > 0));
        return new Plot(model, FramePixels + (BarPixels * groups.Count * (model.Series.Count + 1)));
    }

    /// <summary>Bars begin at 1 on a logarithmic scale, so that a ratio and its inverse are equally long.</summary>
    public static Plot Ratios(string title, IReadOnlyList<BarGroup> groups)
    {
        Plot plot = Bars(title, "", "ratio (logarithmic)", groups, logarithmic: true);
        foreach (BarSeries series in plot.Model.Series.OfType<BarSeries>())
        {
            series.BaseValue = 1;
        }
        // The longest bar's label needs room.
        plot.Model.Axes.OfType<LogarithmicAxis>().Single().MaximumPadding = 0.25;
        return plot;
    }

    /// <summary>The bars of a group are stacked, and its name has their sum.</summary>
    public static Plot StackedBars(string title, string groupTitle, string valueTitle, IReadOnlyList<BarGroup> groups)
    {
        PlotModel model = NewModel(title, ValueAxis(valueTitle, [], logarithmic: false),
            Categories(groupTitle, groups.Select(g => $"{g.Name}: {ResultTable.Text(g.Bars.Sum(b => b.Value))}")));
        foreach (IGrouping<string, Bar> bars in BarsByName(groups))
        {
            model.Series.Add(new BarSeries { Title = bars.Key, ItemsSource = bars, IsStacked = true });
        }
        return new Plot(model, FramePixels + (BarPixels * Math.Max(2 * groups.Count, model.Series.Count)));
    }

    /// <summary>Each group has a panel with a scale of its own, and each name a row.</summary>
    public static Plot Panels(string title, IReadOnlyList<BarGroup> groups, bool logarithmic,
        Func<string, bool> standsOut, Func<double, string> label)
    {
        List<string> rows = [.. groups.SelectMany(g => g.Bars).Select(b => b.Name).Distinct()];
        PlotModel model = NewModel(title, Categories("", rows));
        foreach ((int panel, BarGroup group) in groups.Index())
        {
            Axis values = ValueAxis(group.Name, group.Bars.Select(b => b.Value), logarithmic);
            (values.Key, values.MaximumPadding) = (group.Name, 0.25);
            (values.StartPosition, values.EndPosition) = ((double)panel / groups.Count, (panel + 0.9) / groups.Count);
            model.Axes.Add(values);
            model.Series.Add(new BarSeries
            {
                XAxisKey = values.Key,
                // The label of a zero would be cut off by the axis.
                ItemsSource = group.Bars.Where(bar => bar.Value != 0).Select(bar =>
                    new Bar(rows.IndexOf(bar.Name), bar.Value, label(bar.Value))
                    {
                        Color = ColorOf(standsOut(bar.Name) ? SystemNames.Bfs : SystemNames.Local),
                    }),
                BaseValue = values.Minimum,
                LabelFormatString = Bar.LabelFormat,
                LabelMargin = 4,
            });
        }
        return new Plot(model, FramePixels + (BarPixels * rows.Count));
    }

    private static PlotModel NewModel(string title, params Axis[] axes)
    {
        var model = new PlotModel
        {
            Title = title,
            TitleFontSize = 15,
            SubtitleFontSize = 12,
            TitlePadding = 10,
            TitleHorizontalAlignment = TitleHorizontalAlignment.CenteredWithinView,
            Background = OxyColors.White,
            PlotAreaBorderColor = OxyColors.LightGray,
            // The exporter measures text in this font.
            DefaultFont = "Arial",
            Culture = CultureInfo.InvariantCulture,
            DefaultColors = [OxyColors.Teal, OxyColors.Goldenrod, OxyColors.SlateBlue, OxyColors.Salmon,
                OxyColors.Olive, OxyColors.SkyBlue],
            Legends = { new Legend { LegendPlacement = LegendPlacement.Outside, LegendLineSpacing = 3 } },
        };
        foreach (Axis axis in axes)
        {
            axis.AxisTitleDistance = 14;
            model.Axes.Add(axis);
        }
        return model;
    }

    private static CategoryAxis Categories(string title, IEnumerable<string> names) => new()
    {
        Title = title,
        ItemsSource = names,
        Position = AxisPosition.Left,
        StartPosition = 1,
        EndPosition = 0,
        GapWidth = 0.4,
        TickStyle = TickStyle.None,
    };

    /// <summary>Its minimum is where the bars begin: 0, or a power of ten below all values.</summary>
    private static Axis ValueAxis(string title, IEnumerable<double> values, bool logarithmic)
    {
        double least = values.Where(value => value > 0).DefaultIfEmpty(1).Min();
        Axis axis = logarithmic
            ? new LogarithmicAxis { Minimum = Math.Pow(10, Math.Ceiling(Math.Log10(least)) - 1) }
            : new LinearAxis { Minimum = 0 };
        (axis.Title, axis.Position, axis.MaximumPadding) = (title, AxisPosition.Bottom, 0.1);
        return axis;
    }

    private static IEnumerable<IGrouping<string, Bar>> BarsByName(IReadOnlyList<BarGroup> groups) =>
        from row in groups.Index()
        from bar in row.Item.Bars
        orderby SystemNames.Rank(bar.Name)
        group new Bar(row.Index, bar.Value, ResultTable.Text(bar.Value)) by bar.Name;

    /// <summary>A system has the same colour in all charts.</summary>
    private static OxyColor ColorOf(string name) => name.Split(' ')[0] switch
    {
        SystemNames.Bfs or "" => OxyColors.SteelBlue,
        SystemNames.BfsCoded => OxyColors.RoyalBlue,
        SystemNames.BfsPages => OxyColors.SlateGray,
        SystemNames.BfsNoRings => OxyColors.Navy,
        SystemNames.BfsSync => OxyColors.LightBlue,
        SystemNames.BfsPr => OxyColors.DarkTurquoise,
        SystemNames.BfsPk => OxyColors.MediumPurple,
        SystemNames.NoRep => OxyColors.DarkOrange,
        SystemNames.Floor => OxyColors.Tan,
        SystemNames.Local => OxyColors.Gray,
        SystemNames.PassThrough => OxyColors.SeaGreen,
        SystemNames.GlusterFs => OxyColors.Crimson,
        SystemNames.MooseFs => OxyColors.Sienna,
        SystemNames.CephFs => OxyColors.Orchid,
        _ => OxyColors.Automatic,
    };

    private sealed class Bar(int row, double value, string label) : BarItem(value, row)
    {
        public const string LabelFormat = "{" + nameof(Label) + "}";

        public string Label => label;
    }
}

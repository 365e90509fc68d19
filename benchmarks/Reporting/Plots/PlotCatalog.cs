namespace BfsBench;

/// <summary>The plots that can be drawn of some figures, in the manner of the thesis's chapter 8.</summary>
internal static class PlotCatalog
{
    public static IReadOnlyList<Plot> For(IReadOnlyList<Figure> figures) =>
    [
        .. MicroPlots.For(figures).Concat(ModelPlots.For(figures)).Concat(FilePlots.For(figures))
            .Concat(StatePlots.For(figures)).Append(Attacks(figures)).Concat(ProtocolReport.Plots(figures))
            .Append(ScaleReport.Plot(figures)).Append(OverviewReport.Plot(figures)).OfType<Plot>(),
    ];

    private static Plot? Attacks(IReadOnlyList<Figure> figures)
    {
        BarGroup[] groups = [.. Attack.All.Join(figures, attack => attack.Figure, figure => figure.Benchmark,
            (attack, figure) => new BarGroup(attack.Name, [("", figure.Value)]))];
        if (groups.MinBy(g => g.Bars[0].Value) is not { } worst)
        {
            return null;
        }
        return Charts.Bars("Honest clients under attack", "attack", "throughput over that without", groups)
            .WithCaption($"Beside one faulty client or replica, honest clients get at least {worst.Bars[0].Value:0.00} "
                + $"of their operations done ({worst.Name}).");
    }
}

namespace BfsBench;

/// <summary>Plots correct clients' throughput under attack, relative to without it.</summary>
internal static class AttackPlots
{
    public static IEnumerable<Plot> For(IReadOnlyList<Figure> figures)
    {
        BarGroup[] groups = [.. from attack in Attack.All
                                let figure = figures.FirstOrDefault(f => f.Benchmark == attack.Figure)
                                where figure is not null
                                select new BarGroup(
                                    attack.Name, [("measured", figure.Value), ("asked", attack.Asked)])];
        if (groups.Length > 0)
        {
            BarGroup worst = groups.MinBy(g => g.Bars[0].Value)!;
            yield return new Plot(
                BarPlot.Draw("Honest clients under attack", "attack", "throughput over that without", groups),
                FormattableString.Invariant(
                    $"Beside one faulty client or replica honest clients get at least {worst.Bars[0].Value:0.00} ")
                + $"of their operations done ({worst.Name}).");
        }
    }
}

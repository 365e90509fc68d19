using System.CommandLine;

namespace BfsBench;

/// <summary>./bfs bench report: prints the figures of earlier runs, and writes their plots and a page.</summary>
internal static class ReportCommand
{
    public static Command Create()
    {
        Argument<FileInfo[]> files = new("FILE")
        {
            Description = "Figures that --json wrote; where several have "
            + "figures of a kind, plots show those of the run with most of them",
            Arity = ArgumentArity.OneOrMore
        };
        Option<FileInfo?> report = new("--report")
        {
            Description = "Write plots and figures to this file, as one HTML page",
            HelpName = "FILE"
        };
        Option<DirectoryInfo?> plots =
            new("--plots") { Description = "Write each plot to this directory, as an SVG file", HelpName = "DIR" };
        Option<FileInfo?> markdown = new("--markdown")
        {
            Description = "Write the tables of figures to this file, as Markdown",
            HelpName = "FILE"
        };
        var command = new Command("report",
            "Print the figures of earlier runs, and plot them.") { files, report, plots, markdown };
        command.SetAction(parsed =>
            Run([.. parsed.GetValue(files)!.Select(f => f.FullName)], parsed.GetValue(report)?.FullName,
            parsed.GetValue(plots)?.FullName, parsed.GetValue(markdown)?.FullName));
        return command;
    }

    private static int Run(IReadOnlyList<string> files, string? report, string? plots, string? markdown)
    {
        RunFigures[] runs =
            [.. files.Select(f => new RunFigures(Path.GetFileNameWithoutExtension(f), Results.Read(f)))];
        Figure[] figures = RunFigures.Together(runs);
        foreach (RunFigures run in runs)
        {
            Output.Say(run.Name);
            ResultTable.Print(Output.Console, run.Figures);
        }
        if (markdown is not null)
        {
            Write(markdown, string.Join('\n', runs.Select(r => $"## {r.Name}\n\n{ResultTable.ToMarkdown(r.Figures)}")));
        }
        if (report is not null)
        {
            Write(report, HtmlReport.Render(figures, [], "BFS benchmarks",
                $"Figures of {string.Join(", ", runs.Select(r => r.Name))}."));
        }
        if (plots is not null)
        {
            foreach (Plot plot in PlotCatalog.For(figures))
            {
                Write(Path.Combine(plots, plot.FileName), plot.ToSvg());
            }
        }
        return 0;
    }

    private static void Write(string path, string text)
    {
        try
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(path, text);
            Output.Say($"wrote {path}");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new BenchException($"cannot write {path}: {e.Message}", e) { ExitCode = 2 };
        }
    }
}

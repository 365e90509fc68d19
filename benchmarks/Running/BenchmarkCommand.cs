using System.CommandLine;
using System.Globalization;
using BfsCore.Model.Configuration;

namespace BfsBench;

/// <summary>Builds the command of a benchmark, with its options and output files.</summary>
internal static class BenchmarkCommand
{
    private const double MaxScale = 10;
    private const int MaxCount = 10_000;
    private const int MaxClients = 200;
    private const int MaxRoundTripMillis = 100;
    private const int MaxMegabytes = 1 << 20;
    private const int MaxNames = 100_000_000;
    private const int MaxSparseGigabytes = 50_000;

    public static Command Create(Benchmark benchmark)
    {
        bool hasQuick = !benchmark.Asks.HasFlag(BenchmarkOptions.NoQuick);
        string Default<T>(Func<BenchmarkSize, T> of) => string.Create(CultureInfo.InvariantCulture,
            $"default: {of(BenchmarkSize.Usual)}{(hasQuick ? $", with --quick {of(BenchmarkSize.Quick)}" : "")}");
        Option<FileInfo?> json = new("--json")
        {
            Description = "Also write the figures to this file, as a JSON array",
            HelpName = "FILE"
        };
        Option<FileInfo?> report = new("--report")
        {
            Description = "Also write plots and figures to this file, as one "
            + "HTML page (default: beside the JSON file, with the ending .html)",
            HelpName = "FILE"
        };
        Option<bool> quick = new("--quick") { Description = "Fewer, shorter and smaller runs" };
        Option<bool> thesis = new("--thesis")
        {
            Description = $"Andrew and PostMark as large as in the thesis: "
            + $"--copies {BenchmarkCatalog.Copies(BenchmarkSize.Thesis)} and, once, "
            + $"{BenchmarkCatalog.LargeAndrewCopies}; --scale {BenchmarkCatalog.Scale(BenchmarkSize.Thesis)}"
        };
        Option<int?> runs = new("--runs")
        {
            Description = "How often everything is measured; the figures are medians",
            HelpName = "N"
        };
        Option<int?> rounds = new("--rounds")
        {
            Description = "How often each file system repeats a short workload in each run (default: 1 to 5)",
            HelpName = "N"
        };
        Option<bool> brief = new("--brief")
        {
            Description = "Large files without the overwrite and the sealed floor, and few small files under loss"
        };
        Option<DataLayout?> data = new("--data")
        {
            Description = "How the drives keep large files (default: copies)",
            HelpName = "pages|copies|coded"
        };
        data.AcceptOnlyFromAmong("pages", "copies", "coded");
        bool hasEarlier = benchmark.Asks.HasFlag(BenchmarkOptions.Earlier);
        string[] known = [.. benchmark.Systems.Union(hasEarlier ? [SystemNames.BfsEarlier] : [])];
        Option<string?> systems = new("--systems")
        {
            Description = $"Only these: {string.Join(", ", known)}",
            HelpName = "A,B,.."
        };
        Option<string?> parts = new("--parts")
        {
            Description = $"Only these: {string.Join(", ", benchmark.PartNames)}",
            HelpName = "A,B,.."
        };
        bool hasDriveSizes = benchmark.Asks.HasFlag(BenchmarkOptions.DriveSizes);
        Option<int?> megabytes = new("--megabytes")
        {
            Description = hasDriveSizes
                ? $"The data of the large drive, in MiB ({Default(size => ScaleSizes.For(size).Megabytes)})"
                : "The size of large files, in MiB (default: each part's own)",
            HelpName = "N"
        };
        Option<int?> names = new("--names")
        {
            Description = $"The names in the large directory ({Default(size => ScaleSizes.For(size).Names)})",
            HelpName = "N"
        };
        Option<int?> sparse = new("--sparse-gigabytes")
        {
            Description = "What the sparse drive's tree spans, in GB "
                + $"({Default(size => ScaleSizes.For(size).SparseGigabytes)})",
            HelpName = "N"
        };
        Option<int?> blocks = new("--sparse-blocks")
        {
            Description = "The blocks with data in the sparse drive, at most one in each 256 KB "
                + $"({Default(size => ScaleSizes.For(size).SparseBlocks)})",
            HelpName = "N"
        };
        Option<string?> attacks = new("--attacks")
        {
            Description = $"Only these: {string.Join(", ", Attack.All.Select(a => a.Name))}",
            HelpName = "A,B,.."
        };
        Option<string?> clients = new("--clients")
        {
            Description = "Only the operations 0/0, 4/0 and 0/4, with these numbers of clients",
            HelpName = "N,N,.."
        };
        Option<int?> copies = new("--copies")
        {
            Description = $"How many copies of the source tree "
            + $"({Default(BenchmarkCatalog.Copies)})",
            HelpName = "N"
        };
        Option<double?> scale = new("--scale")
        {
            Description = $"PostMark's size: 1 for 10 000 files and 100 000 "
            + $"transactions ({Default(BenchmarkCatalog.Scale)})",
            HelpName = "X"
        };
        Option<int?> roundTrip = new("--round-trip")
        {
            Description = "Only with this round trip, in milliseconds; 0 is loopback (default: 0 and 10)",
            HelpName = "MS"
        };
        Option<DirectoryInfo?> earlier = new("--earlier")
        {
            Description = $"Also measure the copy of the project that is built there, as {SystemNames.BfsEarlier}",
            HelpName = "DIR"
        };
        var command = new Command(benchmark.Name, benchmark.Description + ".") { json, report, runs };
        AddIf(hasQuick, quick);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Thesis), thesis);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Systems), systems);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Attacks), attacks);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Clients), clients);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Copies), copies);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Scale), scale);
        AddIf(benchmark.PartNames.Count > 0, parts);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Megabytes), megabytes);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Rounds), rounds);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.Brief), brief);
        AddIf(hasDriveSizes, data);
        AddIf(hasDriveSizes, names);
        AddIf(hasDriveSizes, sparse);
        AddIf(hasDriveSizes, blocks);
        AddIf(benchmark.Asks.HasFlag(BenchmarkOptions.RoundTrip), roundTrip);
        AddIf(hasEarlier, earlier);
        command.SetAction(parsed =>
        {
            var settings = new BenchmarkSettings
            {
                Size = SizeOf(parsed.GetValue(quick), parsed.GetValue(thesis)),
                Runs = InRange(runs.Name, parsed.GetValue(runs), 1, MaxCount),
                // An option that the command lacks has no value.
                Systems = Known(systems.Name, parsed.GetValue(systems), known),
                Rounds = InRange(rounds.Name, parsed.GetValue(rounds), 1, MaxCount),
                IsBrief = parsed.GetValue(brief),
                Data = parsed.GetValue(data),
                Parts = Known(parts.Name, parsed.GetValue(parts), benchmark.PartNames),
                Megabytes = InRange(megabytes.Name, parsed.GetValue(megabytes), hasDriveSizes ? ScaleSizes.Factor : 1,
                    MaxMegabytes),
                Names = InRange(names.Name, parsed.GetValue(names), ScaleSizes.NamesFactor, MaxNames),
                SparseGigabytes = InRange(sparse.Name, parsed.GetValue(sparse), 1, MaxSparseGigabytes),
                SparseBlocks = InRange(blocks.Name, parsed.GetValue(blocks), 1, int.MaxValue),
                Attacks = Known(attacks.Name, parsed.GetValue(attacks), Attack.All.Select(a => a.Name)),
                Clients = ClientCounts(parsed.GetValue(clients)),
                Copies = InRange(copies.Name, parsed.GetValue(copies), 1, MaxCount),
                Scale = PossibleScale(parsed.GetValue(scale)),
                RoundTripMillis = InRange(roundTrip.Name, parsed.GetValue(roundTrip), 0, MaxRoundTripMillis),
                EarlierRoot = parsed.GetValue(earlier)?.FullName,
            };
            return BenchmarkRun.Run(benchmark, settings, parsed.GetValue(json)?.FullName,
                parsed.GetValue(report)?.FullName);
        });
        return command;

        void AddIf(bool wanted, Option option)
        {
            if (wanted)
            {
                command.Options.Add(option);
            }
        }
    }

    private static BenchmarkSize SizeOf(bool quick, bool thesis) => (quick, thesis) switch
    {
        (true, true) =>
            throw new BenchException("--quick and --thesis say different sizes; give one of them") { ExitCode = 2 },
        (true, _) => BenchmarkSize.Quick,
        (_, true) => BenchmarkSize.Thesis,
        _ => BenchmarkSize.Usual,
    };

    private static int? InRange(string option, int? value, int min, int max) => value < min || value > max
        ? throw new BenchException($"{option} must be from {min} to {max}, not {value}") { ExitCode = 2 }
        : value;

    private static int[]? ClientCounts(string? text) => text?.Split(',').Select(word =>
        int.TryParse(word, CultureInfo.InvariantCulture, out int count) && count is >= 1 and <= MaxClients ? count
        : throw new BenchException($"--clients takes numbers from 1 to {MaxClients}, not '{word}'") { ExitCode = 2 })
        .Distinct().ToArray();

    private static double? PossibleScale(double? value) => value is null or (> 0 and <= MaxScale) ? value
        : throw new BenchException(string.Create(CultureInfo.InvariantCulture,
            $"--scale must be above 0 and at most {MaxScale}, not {value}"))
        { ExitCode = 2 };

    private static string[]? Known(string option, string? text, IEnumerable<string> all)
    {
        string[]? names = text?.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        string[] known = [.. all];
        string? unknown = names?.FirstOrDefault(n => !known.Contains(n, StringComparer.OrdinalIgnoreCase));
        return unknown is not null || names is [] ? throw new BenchException($"{option}: there is no '{unknown}'; "
            + $"there are {string.Join(", ", known)}")
        { ExitCode = 2 }
            : names;
    }
}

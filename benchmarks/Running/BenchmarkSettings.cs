using BfsCore.Model.Configuration;

namespace BfsBench;

/// <summary>The default size of a benchmark.</summary>
internal enum BenchmarkSize
{
    /// <summary>Small enough to run on every file system within an hour.</summary>
    Usual,

    Quick,

    /// <summary>Andrew and PostMark as large as in §8.6.1.</summary>
    Thesis,
}

/// <summary>A benchmark's command-line settings.</summary>
internal sealed record BenchmarkSettings
{
    public BenchmarkSize Size { get; init; }

    /// <summary>Fewer, shorter and smaller runs.</summary>
    public bool Quick => Size == BenchmarkSize.Quick;

    /// <summary>The number of runs; null for the benchmark's default.</summary>
    public int? Runs { get; init; }

    /// <summary>How often a running file system repeats each short workload; null for the workload's default.</summary>
    public int? Rounds { get; init; }

    /// <summary>Leaves out what takes long beside the main figures for large files.</summary>
    public bool IsBrief { get; init; }

    /// <summary>How the drives of the scale benchmark keep large files; null for the default.</summary>
    public DataLayout? Data { get; init; }

    /// <summary>The systems to measure; null for all.</summary>
    public IReadOnlyList<string>? Systems { get; init; }

    /// <summary>The parts to measure; null for all.</summary>
    public IReadOnlyList<string>? Parts { get; init; }

    /// <summary>The size of a large file, in MiB; null for each part's own.</summary>
    public int? Megabytes { get; init; }

    /// <summary>The names in a large directory; null for the benchmark's own number.</summary>
    public int? Names { get; init; }

    /// <summary>The size of a sparse drive, in GB; null for the benchmark's own.</summary>
    public int? SparseGigabytes { get; init; }

    /// <summary>The blocks with data in a sparse drive; null for the benchmark's own number.</summary>
    public int? SparseBlocks { get; init; }

    /// <summary>The attacks to measure; null for all.</summary>
    public IReadOnlyList<string>? Attacks { get; init; }

    /// <summary>Restricts the micro-benchmarks to the basic operations with these numbers of clients.</summary>
    public IReadOnlyList<int>? Clients { get; init; }

    /// <summary>How many copies of the source tree; null for the benchmark's own number.</summary>
    public int? Copies { get; init; }

    /// <summary>PostMark's size, 1 for the thesis'; null for the benchmark's own.</summary>
    public double? Scale { get; init; }

    /// <summary>The only round trip to measure at; null for the benchmark's own.</summary>
    public int? RoundTripMillis { get; init; }

    /// <summary>A built copy of the project to compare with; null for none.</summary>
    public string? EarlierRoot { get; init; }

    /// <summary>Whether a system is to be measured.</summary>
    public bool Selects(string system) =>
        Systems?.Contains(system, StringComparer.OrdinalIgnoreCase) ?? !SystemNames.OnRequest.Contains(system);

    /// <summary>Whether a part is to be measured.</summary>
    public bool Includes(string part) => Parts is null || Parts.Contains(part, StringComparer.OrdinalIgnoreCase);
}

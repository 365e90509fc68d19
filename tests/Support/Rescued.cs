using System.Formats.Tar;
using System.Text.Json;
using BfsDrive.Encryption;
using BfsReplica.Commands;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;

namespace BfsTests;

/// <summary>A rescue's report and archive, as another implementation of tar reads it.</summary>
internal sealed class Rescued
{
    public Rescued(string directory, long? through = null, string? snapshot = null, ScratchSpace? scratch = null)
        : this([directory], through, snapshot, scratch)
    {
    }

    public Rescued(string[] directories, long? through = null, string? snapshot = null, ScratchSpace? scratch = null,
        RecoveryKey[]? keys = null)
    {
        var output = new Output();
        OfflineOptions options = Options(directories[0], through, scratch);
        Report = Inspection.Rescue(options with { Others = directories[1..], RecoveryKeys = keys ?? [] }, snapshot,
            output, new Progress());
        Archive = output.Bytes;
    }

    public Report Report { get; }

    public byte[] Archive { get; }

    /// <summary>By path, without "./". No path may occur twice.</summary>
    public Dictionary<string, TarEntry> Entries => field ??= Read().ToDictionary(entry => entry.Name[2..]);

    public static Report Check(string directory, long? through = null) =>
        Inspection.Check(Options(directory, through), new Progress());

    public static JsonElement Json(Report report)
    {
        using var stream = new MemoryStream();
        ReportText.WriteJson(report, stream);
        return JsonElement.Parse(stream.ToArray());
    }

    public string Text(string path) => new StreamReader(Entries[path].DataStream ?? Stream.Null).ReadToEnd();

    public byte[] Content(string path) => ((MemoryStream?)Entries[path].DataStream)?.ToArray() ?? [];

    private static OfflineOptions Options(string directory, long? through, ScratchSpace? scratch = null) =>
        new(directory, scratch ?? new ScratchSpace(Path.GetTempPath()))
        {
            Through = through is { } seq ? new(seq) : null,
        };

    private IEnumerable<TarEntry> Read()
    {
        using var reader = new TarReader(new MemoryStream(Archive));
        while (reader.GetNextEntry(copyData: true) is { } entry)
        {
            yield return entry;
        }
    }

    /// <summary>Takes exactly the size that was announced.</summary>
    private sealed class Output : IArchiveOutput
    {
        private int _written;

        public byte[] Bytes { get; private set; } = [];

        public void Begin(long sizeBytes) => Bytes = new byte[sizeBytes];

        public void Write(ReadOnlySpan<byte> bytes)
        {
            bytes.CopyTo(Bytes.AsSpan(_written));
            _written += bytes.Length;
        }

        public void End() => Assert.Equal(Bytes.Length, _written);
    }
}

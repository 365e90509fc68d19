using Microsoft.Win32.SafeHandles;

namespace BfsCore.Hosting.Storage;

/// <summary>
/// The state's files in a directory: state.image, state.digests, state.journal, state.meta. One process at a time.
/// </summary>
internal sealed class StateDisk : IStateDisk
{
    private const int MetaMaxBytes = 4096;

    private readonly string _directory;

    /// <summary>By <see cref="StatePart"/>.</summary>
    private readonly List<LongFile> _files = [];

    /// <summary>
    /// Opens the files, creating what is missing; throws <see cref="IOException"/> when another process has them.
    /// </summary>
    /// <param name="pieceBytes">See <see cref="LongFile"/>.</param>
    public StateDisk(string directory, long pieceBytes = LongFile.UsualPieceBytes)
    {
        _directory = directory;
        Directory.CreateDirectory(directory);
        try
        {
            // Who has the image has them all.
            _files.Add(new LongFile(Path.Combine(directory, "state.image"), pieceBytes));
            string journal = Path.Combine(directory, "state.journal");
            ReservedFile.Prepare(journal);
            _files.Add(new LongFile(journal, pieceBytes));
            _files.Add(new LongFile(Path.Combine(directory, "state.digests"), pieceBytes));
            DurableFile.SyncDirectory(directory);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    private string MetaPath => Path.Combine(_directory, "state.meta");

    public long Length(StatePart part) => _files[(int)part].Length;

    public void Resize(StatePart part, long bytes) => _files[(int)part].Resize(bytes);

    public void Reserve(StatePart part, long bytes) => _files[(int)part].Reserve(bytes);

    public void Write(StatePart part, long offset, ReadOnlySpan<byte> bytes) => _files[(int)part].Write(offset, bytes);

    public void Read(StatePart part, long offset, Span<byte> bytes) => _files[(int)part].Read(offset, bytes);

    public void Punch(StatePart part, long offset, long length) => _files[(int)part].Punch(offset, length);

    public void Sync(StatePart part) => _files[(int)part].Sync();

    public bool TryNextData(StatePart part, long from, out long start, out long end) =>
        _files[(int)part].TryNextData(from, out start, out end);

    public byte[] ReadMeta()
    {
        if (!File.Exists(MetaPath))
        {
            return [];
        }
        using SafeFileHandle file = File.OpenHandle(MetaPath);
        var bytes = new byte[(int)Math.Min(RandomAccess.GetLength(file), MetaMaxBytes)];
        int n = RandomAccess.Read(file, bytes, 0);
        return bytes[..n];
    }

    public void ReplaceMeta(ReadOnlySpan<byte> meta) => DurableFile.Replace(MetaPath, meta);

    public MappedImage MapImage() => MapImage(MappedImage.UsualChunkPages);

    public MappedImage MapImage(int chunkPages) =>
        new(_files[(int)StatePart.Image], Length(StatePart.Image), chunkPages);

    public MappedDigests MapDigests() => new MappedDigests(_files[(int)StatePart.Digests]);

    public void Dispose() => _files.ForEach(file => file.Dispose());
}

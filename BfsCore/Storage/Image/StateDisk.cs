namespace BfsCore.Storage.Image;

/// <summary>
/// The state's files in a directory: state.image, state.digests, state.journal, state.meta. One process at a time.
/// </summary>
internal sealed class StateDisk : IStateDisk
{
    private const int MetaMaxBytes = 4096;

    private readonly IStorageSystem _system;
    private readonly string _directory;

    /// <summary>Indexed by <see cref="StatePart"/>.</summary>
    private readonly List<ISparseFile> _files = [];

    /// <summary>
    /// Opens the files, creating what is missing; throws <see cref="IOException"/> when another process has them.
    /// </summary>
    public StateDisk(IStorageSystem system, string directory)
    {
        (_system, _directory) = (system, directory);
        system.CreateDirectory(directory);
        try
        {
            // The lock on the image covers all the files.
            _files.Add(system.OpenSparse(Path.Combine(directory, "state.image")));
            string journal = Path.Combine(directory, "state.journal");
            system.PrepareForOverwriting(journal);
            _files.Add(system.OpenSparse(journal));
            _files.Add(system.OpenSparse(Path.Combine(directory, "state.digests")));
            system.SyncDirectory(directory);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public bool SeekMayBlock => _files[(int)StatePart.Image].SeekMayBlock;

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

    public long NextData(StatePart part, long from) => _files[(int)part].NextData(from);

    public byte[] ReadMeta()
    {
        if (!_system.Exists(MetaPath))
        {
            return [];
        }
        using IStorageFile file = _system.Open(MetaPath, OpenMode.Read);
        var bytes = new byte[(int)Math.Min(file.Length, MetaMaxBytes)];
        try
        {
            return bytes[..file.ReadSome(0, bytes)];
        }
        catch (IOException)
        {
            return new byte[bytes.Length];
        }
    }

    public void ReplaceMeta(ReadOnlySpan<byte> meta) => DurableFile.Replace(_system, MetaPath, meta);

    public IImageMemory MapImage() => _files[(int)StatePart.Image].MapImage();

    public StoredDigests MapDigests() => _files[(int)StatePart.Digests].MapDigests();

    public ISparseFile FileOf(StatePart part) => _files[(int)part];

    public void Dispose() => _files.ForEach(file => file.Dispose());
}

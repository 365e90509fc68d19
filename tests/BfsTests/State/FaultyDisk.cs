using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsTests.State;

/// <summary>
/// A disk that fails from a chosen change on. With <see cref="CutPower"/> it also loses, of the writes that were not
/// synced, a random part, some of them torn, as a disk with a cache may. The real files are never synced.
/// </summary>
internal sealed class FaultyDisk(string directory) : IStateDisk
{
    private readonly StateDisk _inner = new(SystemStorage.Instance, directory);
    private readonly Dictionary<StatePart, byte[]> _synced = [];
    private readonly List<Change> _unsynced = [];

    /// <summary>How many more changes succeed.</summary>
    public int ChangesLeft { get; set; } = int.MaxValue;

    /// <summary>It then fails as a disk that others keep full: the journal alone has its blocks.</summary>
    public bool FillsUp { get; init; }

    public int Changes { get; private set; }

    public bool SeekMayBlock { get; init; }

    public int Seeks { get; private set; }

    public long Length(StatePart part) => _inner.Length(part);

    public void Resize(StatePart part, long bytes)
    {
        BeforeChange(part);
        _inner.Resize(part, bytes);
        _unsynced.Add(new Change(part, bytes, Bytes: null));
    }

    public void Reserve(StatePart part, long bytes)
    {
        BeforeChange(part);
        _inner.Reserve(part, bytes);
    }

    public void Write(StatePart part, long offset, ReadOnlySpan<byte> bytes)
    {
        BeforeChange(part);
        _inner.Write(part, offset, bytes);
        _unsynced.Add(new Change(part, offset, bytes.ToArray()));
    }

    public void Punch(StatePart part, long offset, long length)
    {
        BeforeChange(part);
        _inner.Punch(part, offset, length);
        _unsynced.Add(new Change(part, offset, new byte[length]));
    }

    public void Sync(StatePart part)
    {
        BeforeChange(part);
        _unsynced.RemoveAll(change => change.Part == part);
        _synced[part] = Content(part);
    }

    public void ReplaceMeta(ReadOnlySpan<byte> meta)
    {
        CountChange();
        File.WriteAllBytes(Path.Combine(directory, "state.meta"), meta);
    }

    public void Read(StatePart part, long offset, Span<byte> bytes) => _inner.Read(part, offset, bytes);

    public bool TryNextData(StatePart part, long from, out long start, out long end)
    {
        Seeks++;
        return _inner.TryNextData(part, from, out start, out end);
    }

    public byte[] ReadMeta() => _inner.ReadMeta();

    /// <summary>In chunks of which even a small state has some.</summary>
    public IImageMemory MapImage() =>
        new MappedImage((LongFile)_inner.FileOf(StatePart.Image), Length(StatePart.Image), chunkPages: 64);

    public StoredDigests MapDigests() => _inner.MapDigests();

    public void Dispose() => _inner.Dispose();

    /// <summary>What is on the files afterwards is what was synced and a random part of what was not.</summary>
    public void CutPower(Random random)
    {
        ChangesLeft = int.MaxValue;
        foreach ((StatePart part, byte[] synced) in _synced)
        {
            byte[] content = [.. synced];
            foreach (Change change in _unsynced.Where(c => c.Part == part))
            {
                if (random.Next(4) is > 0 and var fate)
                {
                    change.Apply(ref content, tearing: fate == 1 ? random : null);
                }
            }
            _inner.Resize(part, 0);
            _inner.Resize(part, content.Length);
            _inner.Write(part, 0, content);
        }
    }

    private void BeforeChange(StatePart part)
    {
        if (!_synced.ContainsKey(part))
        {
            _synced[part] = Content(part);
        }
        if (!FillsUp || part != StatePart.Journal)
        {
            CountChange();
        }
    }

    private void CountChange()
    {
        if (ChangesLeft-- <= 0)
        {
            ChangesLeft = 0;
            throw FillsUp ? new IOException("No space left on device", 28) : new IOException("Input/output error", 5);
        }
        Changes++;
    }

    private byte[] Content(StatePart part)
    {
        var content = new byte[_inner.Length(part)];
        _inner.Read(part, 0, content);
        return content;
    }

    /// <param name="Bytes">Null: the file is resized to <paramref name="Offset"/>.</param>
    private sealed record Change(StatePart Part, long Offset, byte[]? Bytes)
    {
        /// <param name="tearing">Chooses a sector of the file, from which on nothing is written.</param>
        public void Apply(ref byte[] content, Random? tearing)
        {
            Array.Resize(ref content, (int)(Bytes is null ? Offset : Math.Max(content.Length, Offset + Bytes.Length)));
            int until = tearing is null ? content.Length : tearing.Next(content.Length + 1) / 512 * 512;
            Bytes?.AsSpan(0, (int)Math.Clamp(until - Offset, 0, Bytes.Length)).CopyTo(content.AsSpan((int)Offset));
        }
    }
}

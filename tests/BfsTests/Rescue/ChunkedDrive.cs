using BfsDrive.Protocol;
using BfsTests.Snfsd;

namespace BfsTests.Rescue;

/// <summary>A drive with chunks, and the directories of all its replicas.</summary>
internal sealed class ChunkedDrive : IDisposable
{
    public const int Block = 4096, Window = 1 << 20;

    private int _seed;

    public ChunkedDrive(int dataFragments, int replicas = 4)
    {
        Files.DataFragments = dataFragments;
        Directories = [.. Enumerable.Range(0, replicas).Select(id => Path.Combine(Stored.Root, $"replica-{id}"))];
        Array.ForEach(Directories, path => Directory.CreateDirectory(path));
        Chunks = new StoredChunks(Files, Directories);
    }

    public StoredDrive Stored { get; } = new(sizeBytes: 12 << 20);

    public TestVolume Files => Stored.Files;

    public string[] Directories { get; }

    public StoredChunks Chunks { get; }

    public FileHandle NewFile(string name) => Files.NewFile(FileHandle.Root, name);

    /// <summary>No byte is zero.</summary>
    public byte[] NewContent(int bytes) =>
        new Random(++_seed).GetItems<byte>([.. Enumerable.Range(1, 255).Select(value => (byte)value)], bytes);

    /// <summary>Gives these replicas the present state; all, if none is named.</summary>
    public void Save(params int[] replicas)
    {
        Stored.SaveAndStop();
        IEnumerable<int> targets = replicas.Length > 0 ? replicas : Enumerable.Range(0, Directories.Length);
        Shell.Run(Stored.Root, string.Join("; ", targets.Select(id => $"cp replica/state.[imd]* replica-{id}")));
    }

    public Rescued Rescue(params int[] replicas) => new([.. replicas.Select(id => Directories[id])]);

    public void Dispose() => Stored.Dispose();
}

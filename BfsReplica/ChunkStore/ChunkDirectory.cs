using BfsCore.Storage;
using BfsDrive.Chunks.Fragments;

namespace BfsReplica.ChunkStore;

/// <summary>
/// The open files of a replica's chunk store. The directory is created with the first file. Thread-safe.
/// </summary>
internal sealed class ChunkDirectory(IStorageSystem system, string replicaDirectory) : IDisposable
{
    private readonly string _path = Path.Combine(replicaDirectory, FragmentLayout.DirectoryName);
    private readonly Dictionary<string, IPunchableFile> _files = [];

    /// <summary>
    /// The files whose directory entries this process has synced. An earlier process may have created a file and died
    /// before that sync.
    /// </summary>
    private readonly HashSet<IPunchableFile> _durablyNamed = [];
    private readonly Lock _lock = new();

    /// <returns>Null if there is no such file.</returns>
    public IPunchableFile? Open(string name)
    {
        lock (_lock)
        {
            return _files.ContainsKey(name) || system.Exists(Path.Combine(_path, name)) ? OpenOrCreate(name) : null;
        }
    }

    public IPunchableFile OpenOrCreate(string name)
    {
        lock (_lock)
        {
            if (!_files.TryGetValue(name, out IPunchableFile? file))
            {
                system.CreateDirectory(_path);
                _files[name] = file = system.OpenDirect(Path.Combine(_path, name));
            }
            return file;
        }
    }

    /// <summary>
    /// Closes the files that somebody has removed, since what is written to them would be lost. A thread that still
    /// uses one gets an <see cref="ObjectDisposedException"/>.
    /// </summary>
    /// <returns>Whether there were any.</returns>
    public bool CloseRemoved()
    {
        lock (_lock)
        {
            string[] removed = [.. _files.Keys.Where(name => !system.Exists(Path.Combine(_path, name)))];
            foreach (string name in removed)
            {
                _files[name].Dispose();
                _files.Remove(name);
            }
            return removed.Length > 0;
        }
    }

    /// <summary>Fills a span from a file, without adding to the page cache.</summary>
    /// <returns>False if the file is missing, too short, or cannot be read there.</returns>
    public bool TryReadAside(string name, long offset, Span<byte> bytes)
    {
        if (Open(name) is null)
        {
            return false;
        }
        try
        {
            system.ReadAside(Path.Combine(_path, name), offset, bytes, caches: false);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    /// <summary>Makes content and names durable. For one thread at a time.</summary>
    public void Sync(IEnumerable<string> names)
    {
        foreach (string name in names)
        {
            IPunchableFile file = OpenOrCreate(name);
            file.Sync();
            if (!_durablyNamed.Contains(file))
            {
                system.SyncDirectory(_path);
                system.SyncDirectory(replicaDirectory);
                _durablyNamed.Add(file);
            }
        }
    }

    public void Dispose()
    {
        foreach (IPunchableFile file in _files.Values)
        {
            file.Dispose();
        }
    }
}

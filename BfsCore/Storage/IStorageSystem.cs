namespace BfsCore.Storage;

/// <summary>
/// The operating system as the storage code sees it, so that the simulator can run the same code over a disk that loses
/// unsynced writes. <see cref="SystemStorage"/> is the real one. File operations throw <see cref="IOException"/>. A
/// change to a name is durable only after <see cref="SyncDirectory"/>.
/// </summary>
internal interface IStorageSystem
{
    /// <summary>Changes with every boot: unsynced writes of an earlier boot may be lost.</summary>
    Guid BootId { get; }

    /// <summary>A monotonic clock.</summary>
    long NowMillis { get; }

    uint NextRandom();

    bool Exists(string path);

    IStorageFile Open(string path, OpenMode mode);

    /// <summary>Opens or creates a file for this process's exclusive use.</summary>
    ISparseFile OpenSparse(string path);

    /// <summary>
    /// Opens or creates a sparse file for many threads. Aligned writes bypass the page cache, and nothing is read
    /// ahead.
    /// </summary>
    IPunchableFile OpenDirect(string path) => OpenSparse(path);

    /// <summary>Fills a span from a sparse file that this process has open. Thread-safe.</summary>
    /// <param name="caches">False leaves the page cache as it was.</param>
    void ReadAside(string path, long offset, Span<byte> bytes, bool caches);

    /// <summary>See <see cref="ReservedFile.Prepare"/>.</summary>
    bool PrepareForOverwriting(string path);

    /// <summary>Replaces the target atomically.</summary>
    void Rename(string from, string to);

    /// <summary>Does nothing if there is no such file.</summary>
    void Delete(string path);

    void CreateDirectory(string path);

    void SyncDirectory(string path);

    /// <summary>
    /// Runs <paramref name="work"/> once in the background, then calls <paramref name="ended"/> in the background.
    /// </summary>
    IBackgroundJob Start(Action work, Action<IBackgroundJob>? ended = null);

    /// <summary>Calls <paramref name="action"/> in the background after a delay.</summary>
    void After(long millis, Action action);

    /// <summary>Starts a thread that runs <paramref name="round"/> whenever it is woken.</summary>
    IBackgroundWorker StartWorker(string name, Action round);
}

internal enum OpenMode
{
    Read,

    /// <summary>An existing file, for reading and writing.</summary>
    Update,

    /// <summary>Like <see cref="Update"/>, but created if missing, and readable only by its owner.</summary>
    UpdatePrivate,

    /// <summary>A new file, for writing.</summary>
    Create,

    /// <summary>Like <see cref="Create"/>, but readable only by its owner from the start.</summary>
    CreatePrivate,
}

internal interface IBackgroundJob
{
    /// <summary>Blocks until the work has finished, with or without an exception.</summary>
    void Wait();

    /// <summary>Rethrows the work's exception, if any.</summary>
    void ThrowIfFailed();
}

/// <summary>Disposing waits for the round in progress.</summary>
internal interface IBackgroundWorker : IDisposable
{
    /// <summary>Guarantees that a round starts after this call. Calls made before it starts share it.</summary>
    void Wake();
}

namespace BfsCore.Hosting.Storage;

/// <summary>
/// All that the storage code needs of the operating system, so that the simulator can run the same code over a disk
/// that loses unsynced writes. <see cref="SystemStorage"/> is the real one. File operations throw
/// <see cref="IOException"/>. A change to a name is durable only after <see cref="SyncDirectory"/>.
/// </summary>
internal interface IStorageSystem
{
    /// <summary>Changes with every boot: what was written under another one may be lost.</summary>
    Guid BootId { get; }

    /// <summary>A monotonic clock.</summary>
    long NowMillis { get; }

    uint NextRandom();

    bool Exists(string path);

    IStorageFile Open(string path, OpenMode mode);

    /// <summary>Opens or creates a file that only this process may use.</summary>
    ISparseFile OpenSparse(string path);

    /// <summary>See <see cref="ReservedFile.Prepare"/>.</summary>
    bool PrepareForOverwriting(string path);

    /// <summary>Replaces the target atomically.</summary>
    void Rename(string from, string to);

    /// <summary>Does nothing if there is no such file.</summary>
    void Delete(string path);

    void CreateDirectory(string path);

    void SyncDirectory(string path);

    /// <summary>Runs <paramref name="work"/> once in the background, and then tells there that it has ended.</summary>
    IBackgroundJob Start(Action work, Action<IBackgroundJob>? ended = null);

    /// <summary>A thread that runs <paramref name="round"/> when it is woken.</summary>
    IBackgroundWorker StartWorker(string name, Action round);
}

internal enum OpenMode
{
    Read,

    /// <summary>An existing file, for reading and writing.</summary>
    Update,

    /// <summary>The same, but it is created if it is missing, and only its owner may read it.</summary>
    UpdatePrivate,

    /// <summary>A new file, for writing.</summary>
    Create,

    /// <summary>The same, but only its owner may read it, from the first moment on.</summary>
    CreatePrivate,
}

internal interface IBackgroundJob
{
    /// <summary>Blocks until the work has ended, with or without an exception.</summary>
    void Wait();

    /// <summary>Throws the exception that the work ended with, if any.</summary>
    void ThrowIfFailed();
}

/// <summary>Disposing waits for the round in progress.</summary>
internal interface IBackgroundWorker : IDisposable
{
    /// <summary>A round begins after this call. Calls that come before it begins share it.</summary>
    void Wake();
}

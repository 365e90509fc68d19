using BfsClient.Mount.Async;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Events that the file operations post for a front end. It drains those queues that matter on its operating system.
/// </summary>
internal sealed class FrontEndEvents(EventQueue<Unit> updates)
{
    /// <inheritdoc cref="CacheUpdater.Updates"/>
    public EventQueue<Unit> Updates => updates;

    /// <summary>The system's attributes of an open file are stale, as when a write has cleared setuid.</summary>
    public EventQueue<FileHandle> StaleAttributes { get; } = new();

    /// <summary>The locks on a file were lost to another machine.</summary>
    public EventQueue<FileHandle> LostLocks { get; } = new();

    /// <summary>A file has taken an encrypted directory's place, and cached names may lead below it.</summary>
    public EventQueue<FileHandle> Impostors { get; } = new();

    /// <summary>Write back the pages of a file that programs have changed through memory maps.</summary>
    public RequestQueue<FileHandle> PageWriteBacks { get; } = new();

    /// <summary>Writes were undone: invalidate these files' pages now, and all others at their next open.</summary>
    public RequestQueue<FileHandle[]> Invalidations { get; } = new();

    /// <summary>
    /// For systems on which calls can overtake each other: deliver all calls that programs have already made.
    /// </summary>
    public RequestQueue<Unit> CallBarriers { get; } = new();
}

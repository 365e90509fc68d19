using BfsCore.FileProtocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>What this mount has sent about a file.</summary>
internal enum UnsyncedKind
{
    Mutation,
    Locks,

    /// <summary>The start of its session, with the version of the file protocol that it follows.</summary>
    Mounting,
}

/// <summary>What this mount did since its last durable request: a power failure of the replicas may undo it.</summary>
internal sealed class UnsyncedLog
{
    private readonly Queue<(UnsyncedKind Kind, FileHandle File)> _entries = new();

    /// <summary>The number of the last entry; they count from 1.</summary>
    public long Last { get; private set; }

    public bool IsEmpty => _entries.Count == 0;

    public bool Contains(long number) => number > Last - _entries.Count;

    public void Add(UnsyncedKind kind, FileHandle file)
    {
        _entries.Enqueue((kind, file));
        Last++;
    }

    /// <param name="last"><see cref="Last"/> as it was before the durable request was started.</param>
    public void MarkSynced(long last)
    {
        while (Contains(last))
        {
            _entries.Dequeue();
        }
    }

    /// <summary>Empties the log after a rollback.</summary>
    public ILookup<UnsyncedKind, FileHandle> TakeAll()
    {
        ILookup<UnsyncedKind, FileHandle> all = _entries.Distinct().ToLookup(e => e.Kind, e => e.File);
        _entries.Clear();
        return all;
    }
}

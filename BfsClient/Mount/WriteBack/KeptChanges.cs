using BfsClient.Mount.Async;
using BfsCore.Model;
using BfsDrive.Protocol;

namespace BfsClient.Mount.WriteBack;

/// <summary>The cached state, just before a change, of the first file or directory that the change names.</summary>
/// <param name="IsNameless">This mount had removed it, and it was still open.</param>
internal readonly record struct FileBefore(ulong SizeBytes, EncryptionMark Mark, bool IsNameless)
{
    public static FileBefore Of(in FileAttributes file) => new(file.SizeBytes, file.Encryption, file.Nlink == 0);
}

/// <summary>One change of a batch, as it is sent.</summary>
/// <param name="TimeNanos">Its change time; 0: the replicas choose.</param>
/// <param name="Created">The reserved inode that it uses; zero if none.</param>
/// <param name="Operation">Empty if no program was told that it succeeded. It then only takes up its number.</param>
internal readonly record struct EncodedChange(long TimeNanos, FileHandle Created, ReadOnlyMemory<byte> Operation,
    FileBefore Before);

/// <summary>
/// The changes that the replicas have executed, and that a power failure could still undo. Invariant: they are this
/// client's last executed changes, numbered consecutively from <see cref="First"/> up to, but excluding,
/// <see cref="Executed"/>.
/// </summary>
internal sealed class KeptChanges
{
    private readonly Queue<EncodedChange> _changes = new();

    /// <summary>Posted when changes have become durable.</summary>
    public EventQueue<Unit> Syncs { get; } = new();

    /// <summary>Posted when the replicas lack some of the changes. Its poster waits until they have them.</summary>
    public RequestQueue<Unit> Gaps { get; } = new();

    /// <summary>The replicas' count of this client's changes, as far as they have confirmed it. It wraps.</summary>
    public uint Executed { get; private set; }

    /// <summary>The number of the first kept change.</summary>
    public uint First => Executed - (uint)_changes.Count;

    public bool IsEmpty => _changes.Count == 0;

    public long Bytes { get; private set; }

    public IEnumerable<EncodedChange> All => _changes;

    public void Add(in EncodedChange change)
    {
        _changes.Enqueue(change);
        Bytes += change.Operation.Length;
        Executed++;
    }

    /// <param name="count">An earlier value of <see cref="Executed"/>.</param>
    public bool AreDurable(uint count) => (int)(count - First) <= 0;

    /// <inheritdoc cref="AreDurable" path="/param"/>
    public void MarkDurable(uint count)
    {
        BfsAssert.That((int)(count - Executed) <= 0);
        while (!AreDurable(count))
        {
            Bytes -= _changes.Dequeue().Operation.Length;
        }
        Syncs.Post(default);
    }

    /// <summary>Restarts from the replicas' count, when all changes that it includes are durable.</summary>
    public void Reset(uint count)
    {
        _changes.Clear();
        Bytes = 0;
        Executed = count;
    }
}

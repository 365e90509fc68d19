using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>
/// Recognizes files that another mount is writing. Their readers bypass the kernel's pages, as in Sprite (Nelson et
/// al., Caching in the Sprite Network File System, 1988). The reason: no notification can reduce the kernel's size, and
/// if it ignores a short read it shows zeros up to that size.
/// </summary>
/// <param name="wallNanos">This machine's date; null if it cannot be compared with the replicas' clocks.</param>
internal sealed class OtherWriters(FileOperations files, KernelView view, Func<long>? wallNanos)
{
    /// <summary>A writer counts as active for so long after a change.</summary>
    private const long ActiveMicros = 2_000_000;

    /// <summary>Bounds the table, whose entries are of use only for seconds.</summary>
    private const int MaxFiles = 4096;

    // By node: when another mount's change of the size was last noticed.
    private readonly Dictionary<ulong, long> _resizedMicros = new(HandleComparer.Instance);

    private long NowMicros => files.Cache.Validity.NowMicros;

    /// <summary>The kernel is about to get these attributes, for a call that does not set the size.</summary>
    public void Observe(in FileAttributes file)
    {
        ulong node = file.Handle.Packed;
        // Only for files in use, since an idle one may have changed long ago. And not during local writes, when the
        // sizes differ anyway.
        if (FileTypes.IsRegular(file) && view.Knows(node) && view.SizeOf(node).Latest != file.SizeBytes
            && files.Cache.Inodes.Find(file.Handle) is { IsInUse: true, HasPendingWrites: false, MutationsInFlight: 0 }
            && !files.IsDelegated(file.Handle))
        {
            if (_resizedMicros.Count == MaxFiles)
            {
                _resizedMicros.Clear();
            }
            _resizedMicros[node] = NowMicros;
        }
    }

    public bool AreActive(OpenFile file) =>
        (_resizedMicros.TryGetValue(file.Handle.Packed, out long micros) && NowMicros - micros < ActiveMicros)
            || IsSmallAndFresh(file);

    /// <summary>
    /// Guesses from the modification time, since a first open has no earlier size to compare. A small file's data comes
    /// with its open, so a wrong guess costs little.
    /// </summary>
    private bool IsSmallAndFresh(OpenFile file) =>
        wallNanos is not null && !file.IsWritable && file.Attributes.SizeBytes <= DataCache.MaxFileBytes
            && file.Attributes.MtimeNanos > wallNanos() - (ActiveMicros * 1000)
            && file.Attributes.MtimeNanos < wallNanos() + (ActiveMicros * 1000)
            && !file.Inode.Cached.WasMutatedLocally && !file.Handle.IsOfSnapshot() && !files.IsDelegated(file.Handle);
}

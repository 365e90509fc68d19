using System.Security.Cryptography;
using BfsCore.Storage;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Chunks.Writing;
using BfsReplica.ChunkStore;
using BfsReplica.Offline;
using BfsReplica.Offline.Rescue;

namespace BfsReplica.Succession;

/// <summary>Codes the chunks of an earlier cluster for a new one, and stores its replicas' fragments.</summary>
/// <param name="stores">
/// For each new replica, the directory that gets its fragments; null if that replica will fetch them.
/// </param>
internal sealed class ChunkRecoder(FragmentSources sources, int dataFragments, IReadOnlyList<string?> stores)
    : IDisposable
{
    private readonly ChunkAssembler _assembler = new(sources);

    private readonly ChunkDirectory?[] _directories =
        [.. stores.Select(path => path is null ? null : new ChunkDirectory(SystemStorage.Instance, path))];

    private readonly HashSet<string> _names = [];

    /// <returns>The chunk in its new coding; null if too few of its fragments are intact.</returns>
    public ChunkId? Recode(in SlotState slot)
    {
        ChunkId old = slot.Chunk;
        _assembler.Load(old);
        ChunkMessage whole = ChunkMessage.WithHead([], old.Shape.Blocks * ChunkShape.BlockBytes);
        whole.Label = new ChunkLabel
        {
            Slot = old.Slot,
            ReservedNanos = slot.ReservedNanos,
            Bytes = old.Bytes,
            DataFragments = dataFragments,
        };
        RandomNumberGenerator.Fill(whole.Label.Salt);
        ChunkId? chunk = TryFill(whole.Body.Span) ? Store(whole, slot) : null;
        whole.Release();
        return chunk;
    }

    /// <summary>Makes all fragments durable. The index is only a cache, and needs no sync.</summary>
    public void Sync() => Array.ForEach(_directories, directory => directory?.Sync(_names));

    public void Dispose() => Array.ForEach(_directories, directory => directory?.Dispose());

    private bool TryFill(Span<byte> content)
    {
        for (int index = 0; index < content.Length / ChunkShape.BlockBytes; index++)
        {
            if (_assembler.Block(index) is not { IsEmpty: false } block)
            {
                return false;
            }
            block.CopyTo(content[(index * ChunkShape.BlockBytes)..]);
        }
        return true;
    }

    private ChunkId Store(ChunkMessage whole, in SlotState slot)
    {
        ChunkMessage[] fragments = ChunkUploader.Encode(whole, stores.Count);
        ChunkId chunk = whole.Chunk;
        (string name, long offset) = FragmentLayout.PlaceOf(chunk.Slot, dataFragments);
        _names.Add(name);
        for (int replica = 0; replica < _directories.Length; replica++)
        {
            if (_directories[replica] is { } directory)
            {
                ChunkMessage fragment = fragments[chunk.Shape.FragmentAt(replica, chunk.Slot, stores.Count)];
                directory.OpenOrCreate(name).Write(offset, fragment.Pooled.Buffer[..chunk.Shape.DiskBytes]);
                new FragmentIndex(directory).Set(dataFragments, chunk.Slot, IndexEntry.Of(slot.ReservedNanos, chunk));
            }
        }
        Array.ForEach(fragments, fragment => fragment.Release());
        return chunk;
    }
}

using BfsCore;
using BfsCore.Storage;
using BfsDrive.Chunks;
using BfsDrive.Chunks.Fragments;
using BfsDrive.Protocol;
using BfsReplica.ChunkStore;
using BfsTests.Snfsd;
using ChunkTag = BfsCore.Messages.ChunkTag;

namespace BfsTests.Rescue;

/// <summary>Attaches chunks as a mount does, and stores their fragments as the replicas do.</summary>
/// <param name="directories">Of all replicas; none stores nothing.</param>
internal sealed class StoredChunks(TestVolume files, params string[] directories)
{
    private int Replicas => Math.Max(4, directories.Length);

    /// <summary>The replicas that get no fragments.</summary>
    public int[] Skipped { get; set; } = [];

    /// <summary>The last fragment is then not the code of the data, although the label has its digest.</summary>
    public bool CodesInconsistently { get; set; }

    /// <summary>Changes the digest that is attached, as a faulty client could.</summary>
    public Func<Digest, Digest> Attached { get; set; } = digest => digest;

    public ChunkId Write(FileHandle file, long window, byte[] content)
    {
        Reply reply = files.Call(FileOp.Reserve, (ref WireWriter w) => w.U8(1));
        Assert.Equal(Errno.Ok, reply.Status);
        var reader = new WireReader(reply.Body);
        (int dataFragments, long nanos, uint slot) = (reader.U8(), reader.I64(), reader.U32());
        ChunkMessage[] fragments = Encode(content, new ChunkLabel
        {
            Slot = slot,
            ReservedNanos = nanos,
            Bytes = content.Length,
            DataFragments = dataFragments,
        });
        ChunkId chunk = fragments[0].Chunk;
        foreach (int replica in Enumerable.Range(0, directories.Length).Except(Skipped))
        {
            using var store = new ChunkDirectory(SystemStorage.Instance, directories[replica]);
            ChunkMessage own = fragments[chunk.Shape.FragmentAt(replica, slot, Replicas)];
            Assert.True(new FragmentFiles(store, Replicas).TryWrite(own, default, savedNanos: 0));
            new FragmentIndex(store).Set(dataFragments, slot, IndexEntry.Of(nanos, chunk));
        }
        Assert.Equal(Errno.Ok, files.Call(FileOp.Attach, (ref WireWriter w) =>
        {
            w.Handle(file);
            new ChunkAttachment((ulong)window << 20, Flags: 0, slot, nanos, content.Length, Attached(chunk.Digest))
                .Write(ref w);
        }).Status);
        return chunk;
    }

    /// <summary>The directory that has a fragment of a coded chunk.</summary>
    public string HolderOf(ChunkId chunk, int fragment) =>
        directories[ChunkShape.ReplicaOf(fragment, chunk.Slot, Replicas)];

    /// <summary>Overwrites a block of a chunk's slot; block 0 has the label.</summary>
    public static void Damage(string directory, ChunkId chunk, int block)
    {
        (string name, long offset) = FragmentLayout.PlaceOf(chunk.Slot, chunk.DataFragments);
        using var file = File.OpenHandle(Path.Combine(directory, FragmentLayout.DirectoryName, name), FileMode.Open,
            FileAccess.Write);
        RandomAccess.Write(file, Enumerable.Repeat((byte)0xee, ChunkShape.BlockBytes).ToArray(),
            offset + ((long)block * ChunkShape.BlockBytes));
    }

    private ChunkMessage[] Encode(byte[] content, ChunkLabel label)
    {
        ChunkMessage whole = ChunkMessage.WithHead([], label.Shape.Blocks * ChunkShape.BlockBytes);
        whole.Label = label;
        whole.Body.Span.Clear();
        content.CopyTo(whole.Body);
        ChunkMessage[] fragments = FragmentCoding.Split(whole, Replicas);
        if (CodesInconsistently)
        {
            fragments[^1].Body.Span[0]++;
        }
        for (int i = 0; i < fragments.Length; i++)
        {
            whole.DigestOf(i) = FragmentCoding.Hash(fragments[i]);
        }
        whole.Header = ChunkHeader.Of(ChunkTag.Store,
            whole.Chunk with { Digest = whole.HashLabel(Replicas) });
        Array.ForEach(fragments, fragment => whole.Head.CopyTo(fragment.Head));
        return fragments;
    }
}

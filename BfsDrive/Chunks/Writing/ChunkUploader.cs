using BfsCore;
using BfsCore.Messages;
using BfsDrive.Chunks.Fragments;

namespace BfsDrive.Chunks.Writing;

/// <summary>Fills a chunk's content. It runs on another thread.</summary>
internal delegate void ChunkSource(Span<byte> content);

/// <summary>A client's side of storing: codes and hashes chunks in the background, and uploads them.</summary>
/// <param name="quorum">The receipts that a chunk needs: n - f.</param>
internal sealed class ChunkUploader(ChunkPort port, int quorum, IEntropy entropy)
{
    private readonly UploadPace _pace = new(port);
    private readonly Dictionary<Digest, ChunkUpload> _uploads = [];

    /// <inheritdoc cref="UploadPace.Window"/>
    public int Window => _pace.Window;

    /// <param name="ended">Gets the chunk's digest if it may be attached, else null.</param>
    public void Store(ChunkReservation reservation, int bytes, ChunkSource source, Action<Digest?> ended)
    {
        ChunkMessage whole = ChunkMessage.WithHead([], ChunkShape.BlocksOf(bytes) * ChunkShape.BlockBytes);
        whole.Label = new ChunkLabel
        {
            Slot = reservation.Slot,
            Client = port.Keys.Self,
            ReservedNanos = reservation.Nanos,
            Bytes = bytes,
            DataFragments = reservation.DataFragments,
        };
        entropy.Fill(whole.Label.Salt);
        ChunkMessage[] fragments = [];
        port.Host.Run(() =>
        {
            source(whole.Body.Span[..bytes]);
            whole.Body.Span[bytes..].Clear();
            fragments = Encode(whole, port.Replicas);
        }, () =>
        {
            Digest digest = whole.Header.Digest;
            _uploads[digest] = new ChunkUpload(port, _pace, quorum, whole, fragments, isStored =>
            {
                _uploads.Remove(digest);
                ended(isStored ? digest : null);
            });
            _uploads[digest].Start();
        });
    }

    /// <summary>
    /// Codes a chunk, and writes the finished label and header into the whole chunk and each fragment.
    /// </summary>
    public static ChunkMessage[] Encode(ChunkMessage whole, int replicas)
    {
        ChunkMessage[] fragments = FragmentCoding.Split(whole, replicas);
        for (int i = 0; i < fragments.Length; i++)
        {
            whole.DigestOf(i) = FragmentCoding.Hash(fragments[i]);
        }
        whole.Header = ChunkHeader.Of(ChunkTag.Store, whole.Chunk with { Digest = whole.HashLabel(replicas) });
        foreach (ChunkMessage fragment in fragments)
        {
            whole.Head.CopyTo(fragment.Head);
        }
        return fragments;
    }

    /// <summary>An authentic STORED or REFUSED.</summary>
    public void OnAnswer(in ChunkHeader answer)
    {
        _pace.OnAnswer(answer.Sender);
        if (_uploads.TryGetValue(answer.Digest, out ChunkUpload? upload))
        {
            upload.OnAnswer(answer.Sender, answer.Tag);
        }
    }
}

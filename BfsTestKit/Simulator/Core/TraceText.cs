using BfsCore;
using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsSim;

/// <summary>A line per message for a reader of a trace.</summary>
internal static class TraceText
{
    // Offsets in the drive's ChunkHeader, which the test kit cannot refer to.
    private const int ChunkSlotAt = 12, ChunkDigestAt = 32;

    public static string Describe(byte[] message, ClusterConfig config)
    {
        if (!MessageHeader.TryReadTag(message, out MessageTag tag))
        {
            return $"malformed, {message.Length} bytes";
        }
        if (ChunkTags.IsOfChunks(message) && message.Length >= ChunkDigestAt + Digest.SizeBytes)
        {
            return $"chunk {(ChunkTag)tag} {message.Length} bytes slot {MessageHeader.U32(message, ChunkSlotAt)} "
                + Digest.Read(message.AsSpan(ChunkDigestAt)).ToString()[..8];
        }
        if (tag == MessageTag.ViewChange && ViewChange.TryParse(message, config, out ViewChange viewChange))
        {
            var facts = ViewChangeFacts.From(viewChange);
            return $"{tag} {viewChange.View} h {viewChange.StableCheckpoint} C {List(facts.Checkpoints)} "
                + $"P {List(facts.Prepared)} Q {List(facts.PrePrepared)}";
        }
        if (tag == MessageTag.NewView && NewView.TryParse(message, config, out NewView newView))
        {
            return $"{tag} {newView.View} from {newView.Checkpoint} with {newView.BatchCount} batches";
        }
        string head =
            Convert.ToHexStringLower(message.AsSpan(MessageHeader.SizeBytes,
            Math.Min(32, message.Length - MessageHeader.SizeBytes)));
        return $"{tag} {message.Length} bytes {head}";
    }

    private static string List(IEnumerable<ViewChangeEntry> entries) =>
        $"[{string.Join(' ', entries.Select(e => $"{e.Seq}:{e.Digest.ToString()[..4]}:{e.View}"))}]";
}

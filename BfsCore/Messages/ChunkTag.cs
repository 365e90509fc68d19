namespace BfsCore.Messages;

/// <summary>
/// The tags of chunk messages, which bypass the engine. These messages begin with a <see cref="MessageHeader"/>. The
/// numbers must never change, nor overlap those of <see cref="MessageTag"/>.
/// </summary>
internal enum ChunkTag : ushort
{
    /// <summary>A fragment to store, or a whole chunk whose fragments the receiver forwards.</summary>
    Store = 0x100,

    /// <summary>A receipt: the fragment is on disk.</summary>
    Stored = 0x101,

    /// <summary>The sender does not store the fragment.</summary>
    Refused = 0x102,

    /// <summary>Asks for blocks of the receiver's fragment.</summary>
    Fetch = 0x103,

    /// <summary>Answers a FETCH with the blocks, the label and the fragment's page digests.</summary>
    Fragment = 0x104,

    /// <summary>The sender does not have the fragment.</summary>
    Missing = 0x105,

    /// <summary>The receiver has sent wrong blocks, and should check its fragment.</summary>
    Check = 0x106,

    /// <summary>The sender has started, perhaps with fragments that were thought lost.</summary>
    Started = 0x107,

    /// <summary>The sender's disk is full: which of these fragments would the receiver drop?</summary>
    AskDead = 0x108,

    /// <summary>Answers an ASK-DEAD with the fragments that the sender would drop.</summary>
    Dead = 0x109,
}

internal static class ChunkTags
{
    public static bool IsOfChunks(ReadOnlySpan<byte> message) => MessageHeader.TryReadTag(message, out MessageTag tag)
        && (ChunkTag)tag is >= ChunkTag.Store and <= ChunkTag.Dead;
}

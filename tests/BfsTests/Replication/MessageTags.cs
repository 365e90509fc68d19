using BfsCore.Messages;

namespace BfsTests.Replication;

/// <summary>For filters, which tell messages apart by their tags.</summary>
internal static class MessageTags
{
    public static MessageTag Tag(this byte[] message) => (MessageTag)message[0];

    public static bool Is(this byte[] message, MessageTag tag) => message.Tag() == tag;
}

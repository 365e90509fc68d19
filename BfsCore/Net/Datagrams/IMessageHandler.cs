namespace BfsCore.Hosting.Net;

/// <summary>The receiver of whole messages.</summary>
public interface IMessageHandler
{
    void Receive(ReadOnlySpan<byte> message, SourceAddress source);
}

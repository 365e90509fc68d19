using BfsCore.Hosting;

namespace BfsBench;

/// <summary>A client without a mount. Unlike a command, it starts no process for each request.</summary>
internal sealed class DriveClient(string home) : FileCaller, IDisposable
{
    private readonly ServiceClient _client = ServiceClient.ConnectAsync(home).GetAwaiter().GetResult();

    public void Dispose() => _client.DisposeAsync().AsTask().GetAwaiter().GetResult();

    protected override int Execute(ReadOnlySpan<byte> operation, Span<byte> result, bool readOnly)
    {
        byte[] bytes = (readOnly ? _client.QueryAsync(operation.ToArray()) : _client.InvokeAsync(operation.ToArray()))
            .GetAwaiter().GetResult();
        bytes.CopyTo(result);
        return bytes.Length;
    }
}

using BfsCore.Engine.Core;
using BfsCore.Messages;

namespace BfsCore.Engine.Ordering;

/// <summary>A PRE-PREPARE that the primary is writing into a log entry.</summary>
internal ref struct BatchBuilder
{
    private readonly ClusterConfig _config;
    private readonly Span<byte> _payload;

    public BatchBuilder(ClusterConfig config, MessageFormat format, LogEntry entry)
    {
        int room = PrePrepare.HeaderBytes + config.MaxBatchInlineBytes
            + Request.SizeFor(config.InlineThresholdBytes, format) + Request.SignatureBytes
            + (config.MaxBatchRequests * PrePrepare.SeparateEntryBytes) + format.AuthenticatorBytes;
        (_config, Entry) = (config, entry);
        _payload = entry.PrePrepareBuffer(room)[PrePrepare.HeaderBytes..room];
    }

    public LogEntry Entry { get; }
    public int PayloadBytes { get; private set; }
    public int InlineBytes { get; private set; }
    public int SeparateBytes { get; private set; }

    /// <summary>What a request counts for in a batch: its message and a length.</summary>
    public static int SizeOf(StoredRequest request) => request.SizeBytes + sizeof(int);

    /// <summary>A large request travels separately, and the batch only names it (§5.1.5).</summary>
    public readonly bool IsSeparate(StoredRequest request) => _config.IsSeparate(request.OperationBytes);

    public void Add(StoredRequest request)
    {
        ref BatchItem item = ref Entry.AddItem();
        (item.ClientIndex, item.Slot, item.Digest, item.Authentic) =
            (request.ClientIndex, request.Slot, request.Digest, true);
        if (IsSeparate(request))
        {
            PayloadBytes = PrePrepare.AppendSeparate(_payload, PayloadBytes, _config.RequesterAt(request.ClientIndex),
                request.Slot, request.Digest);
            RequestPool.AddReference(request);
            item.Body = request;
            SeparateBytes += SizeOf(request);
        }
        else
        {
            item.InlineOffset = PrePrepare.HeaderBytes + PayloadBytes + sizeof(int);
            item.InlineBytes = request.SizeBytes;
            PayloadBytes = PrePrepare.AppendInline(_payload, PayloadBytes, request.Message);
            InlineBytes += SizeOf(request);
        }
    }
}

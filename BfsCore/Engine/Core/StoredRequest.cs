using System.Numerics;
using BfsCore.Engine.Requests;
using BfsCore.Messages;
using BfsCore.Model;
using BfsCore.State;

namespace BfsCore.Engine.Core;

/// <summary>
/// A request held by a replica: the whole message in a pooled, reference-counted buffer, shared by the client's slot
/// and the log entries whose batches contain it.
/// </summary>
internal sealed class StoredRequest
{
    private RequestAge _age;

    internal StoredRequest(byte[] buffer) => (Buffer, Node) = (buffer, new LinkedListNode<StoredRequest>(this));

    internal byte[] Buffer { get; }

    /// <summary>The digests of the operation's blocks, if they are known.</summary>
    internal Digest[] Blocks { get; private set; } = [];

    internal int BlockCount { get; private set; }

    internal int References { get; set; }

    public int SizeBytes { get; private set; }
    public int ClientIndex { get; private set; }
    public int Slot { get; private set; }
    public ulong Session { get; private set; }
    public ulong Timestamp { get; private set; }
    public Digest Digest { get; private set; }
    public int OperationBytes { get; private set; }

    /// <summary>Condition 1 of §3.2.2 held: the MAC for this replica was valid.</summary>
    public bool Authentic { get; private set; }

    /// <summary>The request carries a signature, which is verified only when needed.</summary>
    public bool Signed { get; internal set; }

    /// <summary>The signature was verified: no correct replica can reject this request.</summary>
    public bool Proven { get; internal set; }

    /// <summary>The request is in the queue of suspected clients.</summary>
    internal bool IsFromSuspect { get; set; }

    /// <summary>The client retransmitted the request, and gets the full reply (§5.1.1).</summary>
    public bool WantsFullReply { get; internal set; }

    /// <summary>The request is in a batch that this replica, as primary, has proposed in the current view.</summary>
    public bool Ordered { get; internal set; }

    /// <summary>Meaningful while the request is signed.</summary>
    internal ref RequestAge Age => ref _age;

    /// <summary>How long a correct primary may need for the requests that were ahead of it.</summary>
    internal long TurnMicros { get; set; }

    /// <summary>The arrival number. It identifies the request, since buffers are reused.</summary>
    internal long Arrival { get; set; }

    /// <summary>When it was queued, on the monotonic clock.</summary>
    internal long ArrivedMicros { get; set; }

    /// <summary>The primary delays the request until then, as backups may not have it yet; zero: no delay.</summary>
    internal long OrderableMicros { get; set; }

    /// <summary>When it was last forwarded to the primary.</summary>
    internal long RelayedMicros { get; set; }

    /// <summary>Its place in a <see cref="RequestQueue"/>. It is pooled too, so queueing allocates nothing.</summary>
    internal LinkedListNode<StoredRequest> Node { get; }
    internal StoredRequest? Next => Node.Next?.Value;
    internal bool Queued => Node.List is not null;

    internal bool IsBulk => BulkLimits.IsBulk(OperationBytes);

    /// <summary>Of a waiting request: a batch in the log names it.</summary>
    internal bool IsInBatch => References > 1;

    public ReadOnlySpan<byte> Message => Buffer.AsSpan(0, SizeBytes);

    public ReadOnlySpan<byte> Operation => Buffer.AsSpan(Request.HeaderBytes, OperationBytes);

    /// <summary>Reuses the buffer for another request, with one reference.</summary>
    internal void Reset(in Request request, int clientIndex, bool authentic, bool proven)
    {
        CopyFrom(request, proven);
        ClientIndex = clientIndex;
        Slot = request.Slot;
        Session = request.Session;
        Timestamp = request.Timestamp;
        Digest = request.Digest;
        OperationBytes = request.OperationBytes;
        Authentic = authentic;
        IsFromSuspect = false;
        WantsFullReply = (request.Flags & RequestFlags.Retransmission) != 0;
        Ordered = false;
        OrderableMicros = 0;
        RelayedMicros = long.MinValue / 2;
        References = 1;
    }

    /// <summary>Takes all that may differ between two copies of one request.</summary>
    internal void CopyFrom(in Request request, bool proven)
    {
        request.Message.CopyTo(Buffer);
        SizeBytes = request.Message.Length;
        if (Blocks.Length < request.Blocks.Length)
        {
            Blocks = new Digest[Buffer.Length / ContentDigest.BlockBytes];
        }
        request.Blocks.CopyTo(Blocks);
        BlockCount = request.Blocks.Length;
        Signed = request.Signed || proven;
        Proven = proven;
    }
}

/// <summary>
/// A pool of request buffers, with four size classes per power of two; the steady state allocates nothing. A log holds
/// thousands of requests: in maximum-size buffers, 4 KB requests would take as much memory as the drive's data.
/// </summary>
internal sealed class RequestPool(MessageFormat format)
{
    private const int MinBits = 9;
    private const int MinPinnedBytes = 128 << 10;

    /// <summary>The limit on free buffers; more than a busy replica's log releases at a checkpoint.</summary>
    private const long MaxFreeBytes = 128L << 20;

    private readonly Stack<StoredRequest>[] _free = [.. Enumerable
        .Range(0, ClassOf(Request.SizeFor(BulkLimits.MaxOperationBytes, format) + Request.SignatureBytes) + 1)
        .Select(_ => new Stack<StoredRequest>())];

    private long _freeBytes;

    /// <summary>The total size of the buffers in use.</summary>
    public long InUseBytes { get; private set; }

    /// <summary>Stores a copy of a request; the caller holds one reference.</summary>
    public StoredRequest Keep(in Request request, int clientIndex, bool authentic, bool proven = false)
    {
        // Leaves room for a signature: a signed copy may replace this one.
        StoredRequest stored = Take(ClassOf(Request.SizeFor(request.OperationBytes, format) + Request.SignatureBytes));
        stored.Reset(request, clientIndex, authentic, proven);
        return stored;
    }

    /// <summary>Replaces a stored request with a signed copy of it.</summary>
    public static void Replace(StoredRequest stored, in Request request, bool proven)
    {
        BfsAssert.That(stored.Digest == request.Digest && request.Signed && !stored.Proven);
        stored.CopyFrom(request, proven);
    }

    public static void AddReference(StoredRequest request) => request.References++;

    public void Release(StoredRequest request)
    {
        BfsAssert.That(request.References > 0);
        if (--request.References == 0)
        {
            BfsAssert.That(!request.Queued);
            int bytes = request.Buffer.Length;
            InUseBytes -= bytes;
            MakeRoom(bytes);
            if (_freeBytes + bytes <= MaxFreeBytes)
            {
                _freeBytes += bytes;
                _free[ClassOf(bytes)].Push(request);
            }
        }
    }

    /// <summary>Evicts buffers of other sizes, or those of an earlier workload would fill the pool for good.</summary>
    private void MakeRoom(int bytes)
    {
        for (int other = 0; other < _free.Length && _freeBytes + bytes > MaxFreeBytes; other++)
        {
            while (BytesOf(other) != bytes && _freeBytes + bytes > MaxFreeBytes && _free[other].TryPop(out _))
            {
                _freeBytes -= BytesOf(other);
            }
        }
    }

    private StoredRequest Take(int sizeClass)
    {
        int bytes = BytesOf(sizeClass);
        InUseBytes += bytes;
        if (!_free[sizeClass].TryPop(out StoredRequest? stored))
        {
            // Among the large objects, these would raise the amount of garbage that the collector lets accumulate.
            return new StoredRequest(GC.AllocateUninitializedArray<byte>(bytes, pinned: bytes >= MinPinnedBytes));
        }
        _freeBytes -= bytes;
        return stored;
    }

    /// <summary>The smallest size class that holds the given size.</summary>
    private static int ClassOf(int bytes)
    {
        int last = Math.Max(bytes - 1, 1 << MinBits);
        int bits = BitOperations.Log2((uint)last);
        return ((bits - MinBits) * 4) + ((last >> (bits - 2)) & 3);
    }

    private static int BytesOf(int sizeClass) => (5 + (sizeClass & 3)) << (MinBits - 2 + (sizeClass >> 2));
}

using BfsCore.Messages;

namespace BfsCore.Engine.ReplicatedState;

/// <summary>A client with a lease: the parts that it may have cached, and its unacknowledged invalidations.</summary>
internal sealed class LeaseHolder(int client)
{
    /// <summary>The part number that stands for all parts.</summary>
    public const int Everything = -1;

    private readonly List<(long Number, int Part)> _pending = [];
    private readonly ushort[] _waived = new ushort[Lease.MaxWaived];
    private int _waivedCount;

    // All parts are invalidated only because a GRANT cannot name so many, and the promises still say what is cached.
    private bool _hasOverflowed;

    public int Client { get; } = client;

    public PromisedParts Promised { get; } = new();

    /// <summary>The lease's incarnation, which changes when earlier promises become void.</summary>
    public ulong Incarnation { get; set; }

    /// <summary>When the lease began; it may have been renewed since.</summary>
    public long BeganMicros { get; private set; }

    /// <summary>
    /// When the lease expires; <see cref="long.MaxValue"/> from a renewal until the next tick dates it.
    /// </summary>
    public long UntilMicros { get; set; }

    /// <summary>The timestamp of the last LEASE, on the client's clock.</summary>
    public long AskedMicros { get; private set; }

    /// <summary>Since when the client has had unacknowledged invalidations.</summary>
    public long PendingSinceMicros { get; set; }

    /// <summary>The client acknowledged too slowly: its lease is not renewed.</summary>
    public bool IsSlow { get; set; }

    /// <summary>When to retransmit unacknowledged invalidations.</summary>
    public long ResendMicros { get; set; }

    public bool IsAcknowledged => _pending.Count == 0;

    /// <summary>Until it acknowledges a full invalidation, it may cache parts that are no longer promised.</summary>
    public bool MayCacheAnyPart => IsAllInvalidated && !_hasOverflowed;

    /// <summary>The number of the first unacknowledged change.</summary>
    public long FirstPending { get; private set; } = long.MaxValue;

    /// <summary>The number of the last unacknowledged change; zero if there is none.</summary>
    public long LastPending => IsAcknowledged ? 0 : _pending[^1].Number;

    /// <summary>The first unacknowledged invalidation covers all parts.</summary>
    private bool IsAllInvalidated => _pending.Count > 0 && _pending[0].Part == Everything;

    /// <summary>Starts a lease without promises or invalidations.</summary>
    public void Begin(ulong incarnation, long nowMicros)
    {
        (Incarnation, FirstPending, IsSlow, BeganMicros) = (incarnation, long.MaxValue, false, nowMicros);
        Promised.Clear();
        _pending.Clear();
        _hasOverflowed = false;
    }

    /// <summary>Records the client's latest LEASE, whose waivers replace the earlier ones.</summary>
    public void NoteRequest(in Lease lease)
    {
        (AskedMicros, _waivedCount) = (lease.AskedMicros, lease.WaivedCount);
        for (int i = 0; i < _waivedCount; i++)
        {
            _waived[i] = lease.Waived(i);
        }
    }

    public bool MustAcknowledge(int part, ushort tag) =>
        Promised.Contains(part, tag) && !_waived.AsSpan(0, _waivedCount).Contains((ushort)part);

    /// <summary>
    /// Queues an invalidation of one part or all. This ends the promise, until the client reads the part again.
    /// </summary>
    /// <param name="number">The change's number, which increases with each change.</param>
    public void Invalidate(long number, int part)
    {
        if (part == Everything)
        {
            Promised.Clear();
        }
        else
        {
            Promised.Remove(part);
        }
        if (part == Everything || _pending.Count == Grant.MaxParts)
        {
            _hasOverflowed = part != Everything && !MayCacheAnyPart;
            _pending.Clear();
            part = Everything;
        }
        _pending.Add((number, part));
        FirstPending = Math.Min(FirstPending, number);
    }

    /// <summary>
    /// Must precede a new promise, which could not be told from those that the full invalidation ends. A dead client
    /// keeps its promises, and so delays only changes of what it has cached.
    /// </summary>
    public void DropOverflowedPromises()
    {
        if (_hasOverflowed)
        {
            Promised.Clear();
            _hasOverflowed = false;
        }
    }

    /// <summary>Writes a GRANT, except its MAC, with all invalidations that the client has not acknowledged.</summary>
    /// <returns>The message's size.</returns>
    public int WriteGrant(Span<byte> buffer, bool renews, ClientId client, ReplicaId replica)
    {
        int parts = IsAllInvalidated ? 0 : _pending.Count;
        int size = Grant.Write(buffer, IsAllInvalidated, renews, AskedMicros, Incarnation, LastPending, client, replica,
            parts);
        for (int i = 0; i < parts; i++)
        {
            Grant.WritePart(buffer, i, _pending[i].Part);
        }
        return size;
    }

    /// <summary>The client has acknowledged all changes through this one.</summary>
    public void Acknowledge(long number)
    {
        if (_pending.RemoveAll(change => change.Number <= number) > 0)
        {
            FirstPending = IsAcknowledged ? long.MaxValue : _pending[0].Number;
            DropOverflowedPromises();
        }
    }
}

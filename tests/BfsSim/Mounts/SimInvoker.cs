using BfsClient.Mount.Async;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsCore.Client;
using BfsCore.Messages;
using BfsDrive.Protocol;

namespace BfsSim.Mounts;

/// <summary>What <see cref="ClusterInvoker"/> is to a relay, on the virtual network.</summary>
internal sealed class SimInvoker : SlotInvoker, IClientHandler, ICacheLease
{
    private readonly Func<long> _nowMicros;
    private readonly Dictionary<long, FileOp> _submitted = [];
    private long _postedStamp;
    private long _waivers;
    private bool _hasDelegation;
    private bool _isPartial;

    public SimInvoker(Func<IClientHandler, BftClient> newClient, Func<long> nowMicros, Action<TimeSpan, Action> after)
        : base(nowMicros, after, timeoutMicros: 0)
    {
        (Client, _nowMicros) = (newClient(this), nowMicros);
        Client.Lease.MayWaive = DelegationWire.SignalsNoRecall;
    }

    public BftClient Client { get; }

    public Action<string>? Trace { get; set; }

    public Tally Tally { get; } = new();

    /// <summary>From the request for it until it is refused or returned.</summary>
    public bool MayHaveDelegation => _hasDelegation || _submitted.ContainsValue(FileOp.Delegate);

    public EventQueue<long> Breaks { get; } = new();

    public long TakeStamp()
    {
        Client.Lease.Use(_nowMicros());
        return Client.Lease.Stamp;
    }

    public bool Holds(uint part, long stamp)
    {
        Client.Lease.Use(_nowMicros());
        return Client.Lease.Holds(part, stamp, _nowMicros());
    }

    public void Receive(byte[] message, SourceAddress source)
    {
        Client.Step(message, source);
        if (_postedStamp != Client.Lease.Stamp)
        {
            _postedStamp = Client.Lease.Stamp;
            Breaks.Post(_postedStamp);
        }
        for (; _waivers < Client.Lease.WaiversEnded; _waivers++)
        {
            Tally.Add("waivers");
        }
    }

    /// <summary>The client frees a slot only after it has delivered the result.</summary>
    public void Flush() => SendQueued();

    public void Completed(long tag, ReadOnlySpan<byte> result)
    {
        _submitted.Remove(tag, out FileOp op);
        var status = (Errno)BitConverter.ToInt32(result);
        bool keepsPart = op == FileOp.Return && result.Length > sizeof(int) && result[sizeof(int)] != 0;
        _hasDelegation = op == FileOp.Return ? keepsPart
            : _hasDelegation || (op, status) is (FileOp.Delegate, Errno.Ok);
        if (keepsPart && result.Length > sizeof(int) + 1)
        {
            Tally.Add("returns of some inodes");
        }
        if ((op, status) is (FileOp.Delegate, Errno.Ok))
        {
            ulong blocks = BitConverter.ToUInt64(result[(sizeof(int) + sizeof(long))..]);
            _isPartial = (blocks & DelegationWire.IsPartial) != 0;
            Tally.Add(_isPartial ? "partial grants" : "grants of the whole drive");
        }
        if ((op, status, _isPartial) is (FileOp.Changes, Errno.Ok or Errno.EAGAIN, true))
        {
            Tally.Add(status == Errno.Ok ? "batches of partial holders" : "refused batches of partial holders");
        }
        Tally.Add($"operation {op}");
        Trace?.Invoke($"has the result of {op} ({tag}): {status}");
        Complete(tag, result, Client.ResultMayBeKept);
    }

    protected override bool TrySubmit(ReadOnlySpan<byte> operation, RequestKind kind, long tag,
        ReadOnlySpan<Digest> blocks)
    {
        if (!Client.TryInvoke(operation, kind, tag))
        {
            return false;
        }
        _submitted.Add(tag, (FileOp)operation[0]);
        Trace?.Invoke($"invokes {(FileOp)operation[0]} ({tag}, {kind})");
        return true;
    }
}

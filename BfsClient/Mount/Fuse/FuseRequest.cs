using BfsClient.Mount.Rpc;
using BfsClient.Mount.Statistics;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Mount.Fuse;

/// <summary>A request of the kernel that has no reply yet. Pooled.</summary>
internal sealed class FuseRequest : CallToken
{
    private byte[] _arguments = [];
    private int _argumentBytes;

    /// <summary>Fits a header and the largest reply without data, that of STATX.</summary>
    public byte[] Small { get; } = new byte[320];

    public ulong Unique { get; private set; }

    public FuseOpcode Opcode { get; private set; }

    public FileHandle Node { get; set; }

    /// <summary>The new directory of a rename, or the source of a link; zero for other requests.</summary>
    public FileHandle SecondNode { get; set; }

    public Caller Caller { get; private set; }

    /// <summary>If it is refused, its caller may turn out to have capabilities.</summary>
    public bool MayBeRetried { get; private set; }

    /// <summary>The bytes after the header, if the request may be retried.</summary>
    public ReadOnlySpan<byte> Arguments => _arguments.AsSpan(0, _argumentBytes);

    /// <summary>The kernel may have failed to report a signal for its caller.</summary>
    public bool MayBeSignalled { get; set; }

    /// <summary>Its caller was killed and got EINTR: the real reply is not sent.</summary>
    public bool Abandoned { get; set; }

    public long StartMicros { get; private set; }

    /// <summary>It was not answered when it arrived.</summary>
    public bool HasWaited { get; set; }

    /// <summary>Of a request that takes a lock.</summary>
    public FileLock? WantedLock { get; set; }

    /// <param name="acceptsRemoved">See <see cref="CallToken.AcceptsRemoved"/>.</param>
    public void Begin(in FuseInHeader header, bool acceptsRemoved)
    {
        (Unique, Opcode) = (header.Unique, header.Opcode);
        Node = FileHandle.Unpack(header.NodeId);
        Caller = new Caller(header.Uid, header.Gid, header.Pid, this);
        AcceptsRemoved = acceptsRemoved;
        Interrupted = Signalled = Abandoned = EndsWithSignal = MayBeRetried = HasWaited = false;
        (StartMicros, WantedLock) = (CallCounters.NowMicros, null);
    }

    public PendingCall ToPending() => new(FuseCallKinds.Of(Opcode), StartMicros, Caller.Pid, Node, WantedLock);

    public void SaveForRetry(ReadOnlySpan<byte> arguments)
    {
        if (_arguments.Length < arguments.Length)
        {
            _arguments = new byte[arguments.Length];
        }
        arguments.CopyTo(_arguments);
        (_argumentBytes, MayBeRetried) = (arguments.Length, true);
    }

    public void BecomeCapable() => (Caller, MayBeRetried) = (Caller with { IsCapable = true }, false);
}

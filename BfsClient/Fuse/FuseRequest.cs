using BfsClient.FileSystem;
using BfsCore.FileProtocol;

namespace BfsClient.Fuse;

/// <summary>A request of the kernel that has no reply yet. Pooled.</summary>
internal sealed class FuseRequest : CallToken
{
    /// <summary>Room for a header and the largest reply that is not data: all attributes.</summary>
    public byte[] Small { get; } = new byte[320];

    public ulong Unique { get; private set; }

    public FileHandle Node { get; private set; }

    public Caller Caller { get; private set; }

    /// <summary>Its caller got a signal.</summary>
    public bool Signalled { get; set; }

    /// <summary>The kernel may have failed to say so.</summary>
    public bool MayBeSignalled { get; set; }

    /// <summary>Any signal ends it, not only one that kills its caller.</summary>
    public bool EndsWithSignal { get; set; }

    /// <summary>Its caller was killed and got EINTR: the real reply is not sent.</summary>
    public bool Abandoned { get; set; }

    /// <param name="takesRemoved">See <see cref="CallToken.TakesRemoved"/>.</param>
    public void Begin(in FuseInHeader header, bool takesRemoved)
    {
        Unique = header.Unique;
        Node = FileHandle.Unpack(header.NodeId);
        Caller = new Caller(header.Uid, header.Gid, header.Pid, this);
        TakesRemoved = takesRemoved;
        Interrupted = Signalled = Abandoned = EndsWithSignal = false;
    }
}

using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsSim.Attacks;

/// <summary>
/// Says again and again that it had the drive for itself before anybody else did something, and comes now with what it
/// did then (docs/internals/file-protocol.md, "Changes"): it removes files that others have made since.
/// </summary>
internal sealed class LateMount(AttackSite site, long sinceNanos, int names) : ClientAttack(site)
{
    private const int EveryMillis = 5;

    /// <summary>The size of operation, caller and precondition; the changes follow.</summary>
    private const int HeadBytes = 24;

    private static readonly Credentials s_root = new(0, 0, [0]);

    private ulong _timestamp;

    public override void Act(long milli)
    {
        if (milli % EveryMillis == 0)
        {
            SendToAll(Session.Request(0, ++_timestamp, Removal((byte)('a' + (_timestamp % (ulong)names)))));
        }
    }

    private byte[] Removal(byte name)
    {
        byte[] buffer = new byte[256];
        var unlink = new WireWriter(buffer);
        s_root.Write(ref unlink, FileOp.Unlink);
        unlink.Handle(FileHandle.Root);
        unlink.Name([name]);
        unlink.U16(0);
        byte[] change = buffer[..unlink.Length];
        var changes = new WireWriter(buffer);
        s_root.Write(ref changes, FileOp.Changes);
        changes.U64(FileLimits.Late + (ulong)sinceNanos);
        changes.I64(sinceNanos);
        changes.Handle(default);
        changes.U32((uint)change.Length);
        change.CopyTo(changes.Reserve(change.Length));
        return buffer[..changes.Length];
    }

    /// <summary>The same operation if it came with nothing.</summary>
    public static byte[] WithoutChanges(byte[] operation) => operation[..HeadBytes];
}

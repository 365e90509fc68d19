using BfsDrive.Protocol;

namespace BfsTests.Snfsd;

/// <summary>
/// Turns the operations for two delegated drives into changes: the twin gets each at once, the other drive gets them in
/// batches. Both must give the same results. Other operations go to both unchanged.
/// </summary>
internal sealed class ChangeGatherer
{
    /// <summary>With one more change of any size they still fit one operation.</summary>
    private const int EnoughBytes = 30_000;

    private const int ReservedAtOnce = 10;

    private readonly TestVolume _volume;
    private readonly TestVolume _twin;
    private readonly List<(Change Change, Reply Reply)> _gathered = [];
    private readonly Queue<FileHandle> _reserved = [];
    private ulong _blocks;
    private int _made;

    public ChangeGatherer(TestVolume volume, TestVolume twin)
    {
        (_volume, _twin) = (volume, twin);
        Assert.Equal(volume.Delegate().Body, twin.Delegate().Body);
        volume.Instead = Together;
        twin.Instead = Alone;
    }

    /// <summary>When the next change is to happen.</summary>
    public long TimeNanos { get; set; }

    private static FileOp OpOf(byte[] operation) => (FileOp)new WireReader(operation).U16();

    private bool IsChange(byte[] operation) =>
        !_twin.Service.IsReadOnly(operation) && OpOf(operation) is not (FileOp.ReclaimOrphans or FileOp.KeepOpen);

    private Reply Alone(byte[] operation)
    {
        if (!IsChange(operation))
        {
            Flush();
            _twin.NextTime = _volume.NextTime;
            return Whole(_twin, operation);
        }
        bool makes = OpOf(operation) is FileOp.Create or FileOp.Mknod or FileOp.Mkdir or FileOp.Symlink;
        // Every fourth file takes the next free inode.
        FileHandle made = makes && _made++ % 4 != 3 ? NextReserved() : default;
        Reply reply = Send(new Change(TimeNanos, made, operation));
        int at = OpOf(operation) == FileOp.Create ? 1 : 0;
        if (made != default && reply.Status == Errno.Ok && (at == 0 || reply.Body[0] == 0))
        {
            Assert.Equal(made, reply.Attributes(at).Handle);
            _reserved.Dequeue();
        }
        return reply;
    }

    private FileHandle NextReserved()
    {
        if (_reserved.Count == 0)
        {
            byte[] more = TestVolume.Operation(FileOp.Delegate, (ref WireWriter w) => w.U16(ReservedAtOnce));
            Array.ForEach(TestVolume.Reserved(Send(new Change(0, default, more))), _reserved.Enqueue);
        }
        return _reserved.Peek();
    }

    /// <summary>To the twin alone, at the agreed time at which the other drive will get it.</summary>
    private Reply Send(Change change)
    {
        _twin.NextTime = _volume.NextTime;
        (_blocks, Reply[] replies) = _twin.Changes(change);
        _gathered.Add((change, replies[0]));
        return replies[0];
    }

    /// <summary>The twin has had the same operation before.</summary>
    private Reply Together(byte[] operation)
    {
        if (!IsChange(operation))
        {
            Flush();
            return Whole(_volume, operation);
        }
        Reply reply = _gathered[^1].Reply;
        if (_gathered.Count >= FileLimits.MaxChanges - 1 || _gathered.Sum(g => g.Change.Operation.Length) > EnoughBytes)
        {
            Flush();
        }
        return reply;
    }

    private void Flush()
    {
        if (_gathered.Count > 0)
        {
            (ulong blocks, Reply[] replies) = _volume.Changes([.. _gathered.Select(g => g.Change)]);
            Assert.Equal(_blocks, blocks);
            Assert.Equal(_gathered.Select(g => (g.Reply.Status, Convert.ToHexString(g.Reply.Body))),
                replies.Select(r => (r.Status, Convert.ToHexString(r.Body))));
            _gathered.Clear();
        }
    }

    /// <summary>A new session of the client has no delegation, and gets one at once.</summary>
    private Reply Whole(TestVolume volume, byte[] operation)
    {
        Reply reply = volume.Execute(operation);
        if (OpOf(operation) == FileOp.ReclaimOrphans)
        {
            _reserved.Clear();
            Assert.Equal(Errno.Ok,
                volume.Execute(TestVolume.Operation(FileOp.Delegate, (ref WireWriter w) => w.U16(0))).Status);
        }
        return reply;
    }
}

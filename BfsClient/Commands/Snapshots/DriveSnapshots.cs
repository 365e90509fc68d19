using System.Diagnostics;
using System.Text;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Rpc;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Snapshots;

/// <summary>Lists, takes and restores a drive's snapshots. All failures are <see cref="CommandException"/>s.</summary>
internal sealed class DriveSnapshots(Func<DriveCall, RawReply> invoke)
{
    private const int MinPauseMillis = 5;
    private const int MaxPauseMillis = 250;

    /// <summary>Several times as long as another snapshot can be pending.</summary>
    private static readonly TimeSpan s_busyTime = TimeSpan.FromSeconds(30);

    /// <summary>All snapshots, with a progress line.</summary>
    public SnapshotList Ask()
    {
        using var status = new StatusLine("asking the replicas");
        return List();
    }

    /// <summary>Lists the snapshots again and again, at first quickly.</summary>
    public IEnumerable<SnapshotList> Watch()
    {
        for (int pauseMillis = MinPauseMillis; ; pauseMillis = Math.Min(2 * pauseMillis, MaxPauseMillis))
        {
            yield return List();
            Thread.Sleep(pauseMillis);
        }
    }

    /// <summary>Returns when the snapshot is taken and durable, with a list that has it.</summary>
    public (SnapshotInfo Snapshot, SnapshotList List) Create(string name)
    {
        using var status = new StatusLine("asking the replicas");
        _ = List();
        status.Text = "taking the snapshot";
        RawReply reply = Request(new(FileOp.CreateSnapshot, (ref writer) => writer.Name(Encoding.UTF8.GetBytes(name))));
        uint id = reply.Status == Errno.Ok ? reply.Reader.U32() : throw SnapshotErrors.OfCreate(reply.Status, name);
        status.Text = "waiting for other mounts to write back their changes";
        SnapshotList list = AwaitDurable(status, list => !Find(list).IsPending);
        return (Find(list), list);

        SnapshotInfo Find(SnapshotList list) => list.Snapshots.FirstOrDefault(s => s.Id == id && s.Name == name)
            ?? throw new CommandException("the snapshot was undone by a power failure of the replicas; take it again");
    }

    /// <returns>The id of the snapshot that is taken first.</returns>
    public uint BeginRestore(SnapshotInfo source, string path, RestoreOptions options = RestoreOptions.None)
    {
        using var status = new StatusLine("requesting the restore");
        RawReply reply = Request(Restore(source.Id, path, options));
        return reply.Status == Errno.Ok ? reply.Reader.U32()
            : throw SnapshotErrors.OfRestoreRequest(reply.Status, source.Name, RawPath.Encode(path));
    }

    /// <summary>Returns when the restore has ended or paused and its changes are durable, with its report.</summary>
    /// <param name="undo">Identifies the restore.</param>
    /// <param name="interrupt">Cancels it.</param>
    public SnapshotList AwaitRestore(uint undo, CancellationToken interrupt)
    {
        using var status = new StatusLine("restoring");
        bool isCancelled = false;
        SnapshotList ended = AwaitDurable(status, list =>
        {
            RequireRestore(list, undo);
            if (interrupt.IsCancellationRequested && !isCancelled && list.IsRestoring)
            {
                isCancelled = true;
                CancelRestore();
            }
            status.Text = list.Restore.Phase == RestorePhase.Waiting
                ? "waiting for other mounts to write back their changes"
                : $"restoring: {SnapshotText.Progress(list.Restore)}";
            return !list.IsRestoring || (list.Restore.IsPaused && !isCancelled);
        });
        SnapshotList reported = Page(first: 0, wantsReport: true);
        RequireRestore(reported, undo);
        return ended with { Report = reported.Report };
    }

    public void CancelRestore() => SnapshotErrors.RequireOk(invoke(Restore(0, "", RestoreOptions.None)));

    /// <summary>Waits until all that the replicas have executed is on their disks.</summary>
    public void Sync() => SnapshotErrors.RequireOk(invoke(DriveCall.On(FileOp.Fsync, SnapshotWire.Directory)));

    private static void RequireRestore(SnapshotList list, uint undo)
    {
        if (list.Restore.Undo != undo)
        {
            throw new CommandException("another restore has followed this one, or a power failure of the replicas "
                + "has undone it; \"bfs snapshot diff\" shows what is left to do");
        }
    }

    private static DriveCall Restore(uint id, string path, RestoreOptions options) =>
        new(FileOp.RestoreSnapshot, (ref writer) =>
        {
            writer.U32(id);
            writer.Name(RawPath.Encode(path));
            writer.U8((byte)options);
        });

    /// <summary>Waits until something is so before and after a sync: a power failure can undo it until then.</summary>
    private SnapshotList AwaitDurable(StatusLine status, Func<SnapshotList, bool> isDone)
    {
        while (true)
        {
            _ = Watch().First(isDone);
            status.Text = "waiting for the replicas' disks";
            Sync();
            if (List() is var list && isDone(list))
            {
                return list;
            }
        }
    }

    /// <summary>Waits for the turn of a request that takes a snapshot.</summary>
    private RawReply Request(DriveCall call)
    {
        for (var watch = Stopwatch.StartNew(); ; Thread.Sleep(MaxPauseMillis))
        {
            RawReply reply = invoke(call);
            if (reply.Status != Errno.EBUSY || watch.Elapsed > s_busyTime
                || (call.Op == FileOp.RestoreSnapshot && List().IsRestoring))
            {
                return reply;
            }
        }
    }

    /// <summary>Pages overlap by one entry, which shows whether a deletion has shifted them.</summary>
    private SnapshotList List()
    {
        List<SnapshotInfo> all = [];
        while (true)
        {
            SnapshotList page = Page(Math.Max(0, all.Count - 1));
            if (all.Count > 0 && (page.Snapshots.Count == 0 || page.Snapshots[0].Id != all[^1].Id))
            {
                all.Clear();
                continue;
            }
            all.AddRange(page.Snapshots.Skip(all.Count > 0 ? 1 : 0));
            if (all.Count >= page.Count)
            {
                return page with { Snapshots = all };
            }
        }
    }

    private SnapshotList Page(int first, bool wantsReport = false)
    {
        RawReply reply = invoke(new DriveCall(FileOp.GetSnapshots, (ref writer) =>
        {
            writer.U16((ushort)first);
            writer.U8(wantsReport ? (byte)1 : (byte)0);
        }));
        return SnapshotList.Read(SnapshotErrors.RequireOk(reply).Reader);
    }
}

using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsReplica.FileService.Storage;

namespace BfsSim.Services;

/// <summary>
/// Wraps the file service, and compares the inodes before and after each execution. No operation shows or changes what
/// another client holds; changes in turn touch only what their client holds; and no change undoes a later one of
/// another client. It does not check leases, or how long anybody waits.
/// </summary>
/// <param name="count">Told of each event of <see cref="Events"/>, with the execution in which it occurred.</param>
internal sealed class DelegationChecker(DriveService service, ClusterConfig config,
    Action<string, ExecutionContext> count) : ServiceDecorator(service)
{
    public const string SideBySide = "write-backs beside another holder", Recall = "recalls",
        Crossing = "renames and links between holders", Revocation = "revocations", Late = "late write-backs",
        NotHeld = "write-backs in turn on inodes that are not held";

    private readonly DriveService _service = service;

    public static IReadOnlyList<string> Events { get; } = [SideBySide, Recall, Crossing, Revocation, Late, NotHeld];

    /// <summary>Whether the change times in a Changes say when its client confirmed them.</summary>
    public bool TrustsTimes { get; init; }

    private Volume Volume => _service.Volume;

    /// <param name="Holder">The slot; -1: none.</param>
    private readonly record struct InodeState(FileHandle Handle, int Holder, long CtimeNanos, uint ChangedBy,
        bool IsNamedFile);

    public override int Execute(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        var arguments = new WireReader(operation);
        var op = (FileOp)arguments.U16();
        arguments.Bytes((2 + arguments.U16()) * sizeof(uint));
        DelegationTable table = Volume.Super.Delegations;
        if (table.Count == 0 && (op != FileOp.Changes || context.Client == default))
        {
            return base.Execute(context, operation, result);
        }
        if (context.Client == default)
        {
            return ExecuteWithoutClient(context, operation, result);
        }
        int client = config.ClientIndex(context.Client), own = table.ActiveSlotOf(client);
        ulong turn = own >= 0 ? Volume.GetDelegation(own).Changes : ulong.MaxValue;
        InodeState[] before = InodeStates();
        int length = base.Execute(context, operation, result);

        var status = (Errno)BitConverter.ToInt32(result);
        WireReader first = arguments;
        ulong argument = first.U64();
        bool isChanges = op == FileOp.Changes && status == Errno.Ok, isInTurn = isChanges && argument < FileLimits.Late;
        foreach (InodeState inode in before)
        {
            bool isChanged = Volume.PeekInode(inode.Handle.Inode).CtimeNanos != inode.CtimeNanos;
            if (inode.Holder >= 0 && inode.Holder != own && Volume.Super.Delegations.Slots[inode.Holder].IsActive)
            {
                Require(!isChanged, op, inode, "changes what another client holds");
                Require(status != Errno.Ok || !Shows(op, arguments, result[..length], inode.Handle), op, inode,
                    "shows what another client holds");
            }
            Require(!(isChanged && isInTurn && own >= 0 && inode.Holder != own), op, inode,
                "changes in turn what its client does not hold");
            Require(!(isChanged && isChanges && TrustsTimes && inode.IsNamedFile && inode.ChangedBy != client + 1
                && inode.CtimeNanos > new WireReader(operation[^first.Remaining..]).I64()), op, inode,
                "undoes a later change of another client");
        }

        bool isRecall = status == Errno.EDELEGATED && !context.ReadOnly && table.Count > 0;
        Count(SideBySide, isInTurn && table.Count > 1, context);
        Count(Recall, isRecall, context);
        Count(Crossing, isRecall && own >= 0 && op is FileOp.Rename or FileOp.Link, context);
        Count(Revocation, OthersIn(Volume.Super.Delegations, client) < OthersIn(table, client), context);
        Count(Late, isChanges && !isInTurn, context);
        Count(NotHeld, op == FileOp.Changes && status == Errno.EAGAIN && argument == turn, context);
        return length;
    }

    /// <summary>A restore has to recall what it changes, like a client.</summary>
    private int ExecuteWithoutClient(in ExecutionContext context, ReadOnlySpan<byte> operation, Span<byte> result)
    {
        InodeState[] before = InodeStates();
        int length = base.Execute(context, operation, result);
        foreach (InodeState inode in before.Where(i => i.Holder >= 0))
        {
            Require(!Volume.Super.Delegations.Slots[inode.Holder].IsActive
                || Volume.PeekInode(inode.Handle.Inode).CtimeNanos == inode.CtimeNanos, FileOp.RestoreSnapshot, inode,
                "changes what a client holds");
        }
        return length;
    }

    private static long OthersIn(in DelegationTable table, int client) =>
        table.Count - (table.ActiveSlotOf(client) >= 0 ? 1 : 0);

    private static void Require(bool condition, FileOp op, in InodeState inode, string problem) =>
        SimulationException.Require(condition, $"{op} {problem}: inode {inode.Handle.Inode}");

    /// <summary>Whether a successful operation names a file first, or has its attributes in the result.</summary>
    private bool Shows(FileOp op, WireReader arguments, ReadOnlySpan<byte> result, FileHandle file) =>
        op is not (FileOp.Delegate or FileOp.Return or FileOp.Recall or FileOp.ReclaimOrphans or FileOp.KeepOpen
            or FileOp.Statfs or FileOp.GetQuotas or FileOp.GetSnapshots or FileOp.Fsync)
        && ((op is not (FileOp.Changes or FileOp.Fenced or FileOp.SetLocks) && arguments.Handle() == file)
            // The root's handle is a common pattern of bytes, and file content may hold any.
            || (file != FileHandle.Root && op is not (FileOp.Read or FileOp.Open or FileOp.GetExtended)
                && HasHandle(result, file, Exists) && HasHandle(WithHandlesOnly(result), file, Exists)));

    /// <summary>Clears the other fields of all attributes: two small numbers there look like a handle.</summary>
    private byte[] WithHandlesOnly(ReadOnlySpan<byte> result)
    {
        byte[] cleared = result.ToArray();
        for (int at = 0; at + FileAttributes.WireBytes <= result.Length; at++)
        {
            FileAttributes shown = new WireReader(result[at..]).Attributes();
            if (Exists(shown.Handle) && Volume.PeekInode(shown.Handle.Inode).CtimeNanos == shown.CtimeNanos)
            {
                cleared.AsSpan(at, FileAttributes.WireBytes)[sizeof(ulong)..].Clear();
            }
        }
        return cleared;
    }

    /// <summary>Not where the bytes begin or end in the middle of another file's handle.</summary>
    internal static bool HasHandle(ReadOnlySpan<byte> result, FileHandle file, Func<FileHandle, bool> exists)
    {
        const int Half = sizeof(uint);
        for (int from = 0, at; (at = result[from..].IndexOf(BitConverter.GetBytes(file.Packed))) >= 0; from += Half)
        {
            from += at;
            bool beginsInOther = from >= Half && exists(new WireReader(result[(from - Half)..]).Handle());
            if (!beginsInOther && !exists(new WireReader(result[(from + Half)..]).Handle()))
            {
                return true;
            }
        }
        return false;
    }

    private bool Exists(FileHandle file) =>
        Volume.InodeExists(file.Inode) && Volume.PeekInode(file.Inode).Generation == file.Generation;

    private void Count(string name, bool hasOccurred, in ExecutionContext context)
    {
        if (hasOccurred)
        {
            count(name, context);
        }
    }

    /// <summary>Without retained files, which any operation may free.</summary>
    private InodeState[] InodeStates()
    {
        List<InodeState> all = [];
        for (uint number = 1; number <= Volume.LastInode; number++)
        {
            ref readonly Inode inode = ref Volume.PeekInode(number);
            if (inode is { Mode: not 0, IsReserved: false, IsRetained: false })
            {
                all.Add(new InodeState(new FileHandle(number, inode.Generation),
                    Volume.Super.Delegations.HolderOf(inode.Mark), inode.CtimeNanos, inode.ChangedBy,
                    inode is { IsRegular: true, Nlink: > 0 }));
            }
        }
        return [.. all];
    }
}

using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>How a mount trades freshness for speed.</summary>
/// <param name="AttributeMicros">How old attributes may be that are given out, microseconds; 0: never old.</param>
/// <param name="Strict">Single operations are linearizable: no write-behind, appends at the real end.</param>
/// <param name="Housekeeping">Who operations without a caller run as.</param>
/// <param name="SyncsOnClose">What was written is on the disks when a file is closed.</param>
public sealed record FileSystemOptions(long AttributeMicros, bool Strict, Caller Housekeeping,
    bool SyncsOnClose = false);

/// <summary>
/// The replicated file system as a front end sees it: what is open here, and what was written and waits for more to go
/// with it. <see cref="KnownDrive"/> answers its questions and has its changes made. One thread uses it; several calls
/// are under way at a time.
/// </summary>
public sealed partial class RemoteFileSystem : IFileOperations
{
    private readonly KnownDrive _drive;
    private readonly FileSystemOptions _options;
    private readonly Func<long> _nowMicros;
    private readonly CallerGroups _groups = new();
    private readonly Dictionary<ulong, OpenInode> _nodes = new(HandleComparer.Instance);
    private readonly BackgroundWork _work = new();
    private readonly WriteBuffer _writes;

    /// <param name="nowMicros">A clock that never goes back, microseconds.</param>
    /// <param name="after">Runs an action on the same thread when a time has passed.</param>
    public RemoteFileSystem(IInvoker invoker, FileSystemOptions options, Func<long> nowMicros,
        Action<TimeSpan, Action> after)
        : this(new KnownDrive(invoker, lease: null, options.Strict ? 0 : options.AttributeMicros, nowMicros), options,
            nowMicros, after)
    {
    }

    internal RemoteFileSystem(KnownDrive drive, FileSystemOptions options, Func<long> nowMicros,
        Action<TimeSpan, Action> after)
    {
        (_drive, _options, _nowMicros, _after) = (drive, options, nowMicros, after);
        _saidMicros = nowMicros();
        _leases = new LockLeases(drive, () => IsAlone(), OnLocksLost);
        _writes = new WriteBuffer(_leases, _work, OnWriteSettled, after);
    }

    public Action<FileHandle>? AttributesOutdated { get; set; }

    /// <summary>Operations that no caller waits for: write-behind, releases.</summary>
    public int BackgroundOperations => _work.Count;

    /// <summary>Bytes acknowledged to writers that the replicas have not executed yet.</summary>
    public long DirtyBytes => _writes.DirtyBytes;

    /// <summary>How many inodes are open or have writes under way.</summary>
    public int OpenInodes => _nodes.Count;

    private Credentials Housekeeping => AskerOf(_options.Housekeeping);

    private Credentials AskerOf(in Caller caller)
    {
        uint[] groups = _groups.Of(caller, _nowMicros());
        return new(caller.Uid, caller.Gid,
            caller.IsCapable ? [FileLimits.CapableGroup, .. groups.Take(FileLimits.MaxGroups - 1)] : groups);
    }

    public bool IsInGroup(in Caller caller, uint group) => group == caller.Gid || AskerOf(caller).IsInGroup(group);

    public void Interrupt(CallToken call)
    {
        call.Interrupted = true;
        _drive.CancelQueued(call);
    }

    /// <summary>
    /// To be done once before anything else: frees what an earlier session of this client held open. Also shows that
    /// the replicas answer.
    /// </summary>
    public async ValueTask<Errno> StartAsync()
    {
        Errno status;
        do
        {
            OpBuffer buffer = _drive.Rent();
            WireWriter writer = buffer.Begin(FileOp.ReclaimOrphans, Housekeeping);
            writer.U16(FileLimits.Rules);
            status = await _drive.TellAsync(buffer.Written(writer), call: null);
        }
        while (status == Errno.EAGAIN);
        _drive.Unsynced?.Add(UnsyncedKind.Mounting, FileHandle.Root);
        if (status == Errno.Ok && _options.Housekeeping.Uid == 0)
        {
            await _drive.LearnOfRootAsync();
        }
        return status;
    }

    public ValueTask<Outcome<FileAttributes>> LookupAsync(in Caller caller, FileHandle parent, ReadOnlySpan<byte> name)
    {
        Credentials by = AskerOf(caller);
        ValueTask<Outcome<FileAttributes>> found = _drive.LookUpAsync(by, parent, name, caller.Call);
        return found.IsCompletedSuccessfully
            ? WithOwnWritesAsync(by, found.Result, caller.Call) : WithOwnWritesAsync(by, found, caller.Call);
    }

    /// <summary>For front ends that check what their system has cached against the lease.</summary>
    internal KnownDrive Drive => _drive;

    private async ValueTask<Outcome<FileAttributes>> WithOwnWritesAsync(Credentials by,
        ValueTask<Outcome<FileAttributes>> pending, CallToken? call) =>
        await WithOwnWritesAsync(by, await pending, call);

    /// <summary>What is known of a file may lack what was written to it here.</summary>
    private ValueTask<Outcome<FileAttributes>> WithOwnWritesAsync(in Credentials by, in Outcome<FileAttributes> found,
        CallToken? call) =>
        !found.Failed && _nodes.TryGetValue(found.Value.Handle.Packed, out OpenInode? node) && !node.Writes.IsEmpty
            ? DrainedAttributesAsync(by, node, call) : new(found);

    private async ValueTask<Outcome<FileAttributes>> GiveOutAsync(Credentials by,
        ValueTask<Outcome<FileAttributes>> pending, CallToken? call) => await GiveOutAsync(by, await pending, call);

    /// <summary>
    /// A file that another mount has removed is there only for those who have it open: for others the kernel looks the
    /// name up again.
    /// </summary>
    private ValueTask<Outcome<FileAttributes>> GiveOutAsync(in Credentials by, in Outcome<FileAttributes> found,
        CallToken? call) =>
        found is { Failed: false, Value.Nlink: 0 } && !_nodes.ContainsKey(found.Value.Handle.Packed)
            && call is not { AcceptsRemoved: true } ? new(Errno.ESTALE) : WithOwnWritesAsync(by, found, call);

    public ValueTask<Outcome<FileAttributes>> GetAttrAsync(in Caller caller, FileHandle file) =>
        GetAttrAsync(AskerOf(caller), file, caller.Call);

    private ValueTask<Outcome<FileAttributes>> GetAttrAsync(in Credentials by, FileHandle file, CallToken? call)
    {
        if (_nodes.TryGetValue(file.Packed, out OpenInode? node) && !node.Writes.IsEmpty)
        {
            return DrainedAttributesAsync(by, node, call);
        }
        if (_drive.TryGetAttributes(by, file, out FileAttributes known))
        {
            return GiveOutAsync(by, known, call);
        }
        return IsAboutToList(by, node, out OpenFile? directory)
            ? AttributesWithListingAsync(directory, call)
            : GiveOutAsync(by, _drive.AskForAttributesAsync(by, file, call), call);
    }

    public ValueTask<Outcome<FileAttributes>> GetCurrentAttrAsync(in Caller caller, FileHandle file) =>
        _drive.OpenAsync(AskerOf(caller), file, withContent: false, caller.Call);

    public ValueTask<Outcome<FileAttributes>> SetAttrAsync(in Caller caller, FileHandle file, in AttributeChange change,
        OpenFile? through = null)
    {
        SetAttrMutation setting = new(through?.Opener ?? AskerOf(caller), file, change);
        return _nodes.TryGetValue(file.Packed, out OpenInode? node) && !node.Writes.IsEmpty
            ? DrainThenChangeAsync(node, setting, caller.Call)
            : ChangedAttributesAsync(setting, caller.Call);
    }

    public ValueTask<Outcome<int>> ReadlinkAsync(in Caller caller, FileHandle link, Memory<byte> target) =>
        _drive.ReadLinkAsync(AskerOf(caller), link, target, caller.Call);

    public ValueTask<Outcome<DriveStatistics>> StatfsAsync(in Caller caller, FileHandle file) =>
        _drive.AskForSpaceAsync(AskerOf(caller), file, caller.Call);

    public ValueTask<Errno> AccessAsync(in Caller caller, FileHandle file, uint mask)
    {
        OpBuffer buffer = _drive.Rent();
        WireWriter writer = buffer.Begin(FileOp.Access, AskerOf(caller), file);
        writer.U32(mask);
        return StatusAsync(buffer.Written(writer), caller.Call);
    }

    private async ValueTask<Errno> StatusAsync(OpBuffer question, CallToken? call) =>
        (await _drive.AskAsync(question, question.Body, call)).Status;

    private async ValueTask<Outcome<FileAttributes>> DrainedAttributesAsync(Credentials by, OpenInode node, CallToken? call)
    {
        await _writes.FlushAsync(node);
        // The last write's result has just brought attributes.
        return _drive.TryGetAttributes(by, node.Handle, out FileAttributes known)
            ? known : await _drive.AskForAttributesAsync(by, node.Handle, call);
    }

    private async ValueTask<Outcome<FileAttributes>> DrainThenChangeAsync(OpenInode node, Mutation change, CallToken? call)
    {
        await _writes.FlushAsync(node);
        return await ChangedAttributesAsync(change, call);
    }

    /// <summary>A change of one file, whose attributes are the result.</summary>
    private ValueTask<Outcome<FileAttributes>> ChangedAttributesAsync(Mutation change, CallToken? call)
    {
        if (change.Reshapes && _nodes.TryGetValue(change.File.Packed, out OpenInode? node) && !node.Writes.IsEmpty)
        {
            // Nobody knows in which order these and the change will be executed.
            _drive.ForgetContent(node.Cached);
        }
        ValueTask<Errno> changed = ChangeFencedAsync(change, call);
        return changed.IsCompletedSuccessfully ? new(AttributesOf(change, changed.Result, call))
            : ChangedAttributesAsync(changed, change, call);
    }

    private async ValueTask<Outcome<FileAttributes>> ChangedAttributesAsync(ValueTask<Errno> pending, Mutation change,
        CallToken? call) => AttributesOf(change, await pending, call);

    private Outcome<FileAttributes> AttributesOf(Mutation change, Errno status, CallToken? call)
    {
        if (status != Errno.Ok)
        {
            return status;
        }
        if (change is SetAttrMutation { Reshapes: true, Attributes.SizeBytes: 0 })
        {
            _losses.NoteEmptied(change.File);
        }
        FileAttributes newest = _drive.Newest(change.Result.First);
        return newest.Nlink == 0 && !_nodes.ContainsKey(newest.Handle.Packed) && call is not { AcceptsRemoved: true }
            ? Errno.ESTALE : newest;
    }
}

using BfsCore;
using BfsCore.Model.Configuration;
using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsReplica.FileService.Diagnostics;
using BfsReplica.FileService.Storage;
using BfsSim;
using BfsSim.Services;
using ExecutionContext = BfsCore.ExecutionContext;

namespace BfsTests.Snfsd;

/// <summary>
/// Runs <see cref="RandomOperations"/> of two trusted clients and a limited one on a small drive with full disks and
/// quotas. In even seeds they hold partial delegations, under a <see cref="DelegationChecker"/>.
/// After each step: nothing threw, the drive is consistent, the work was bounded, a refused operation changed no file,
/// no limit was passed, the limited client reaches exactly what paths lead it to, and a twin that is reopened each time
/// has the same result and state. At the end all space comes back. Results are not compared with a model: that is
/// <see cref="ModelTests"/>. Snapshots, schedules, restores and resizes may be mixed in, under a
/// <see cref="SnapshotChecker"/>.
/// </summary>
internal sealed class FileServiceFuzzer : IDisposable
{
    private const int SpareBytes = 8 << 20;
    private const uint ClientGroup = 50;
    private const int HolderBlocks = 8;
    private const long MinuteNanos = 60_000_000_000;
    private const long GrowthBytes = 8 << 20;

    private readonly SimRandom _random;
    private readonly RandomOperations _operations;
    private readonly TestVolume _calls = new(1 << 20, clientCount: 3);
    private readonly ClientInfo[] _clients;
    private readonly long _foundingBytes;
    private readonly bool _hasHolders;
    private readonly bool _hasChunks;
    private readonly PagedState _pages;
    private readonly PagedState _twinPages;
    private readonly DriveService _service;
    private readonly DelegationChecker _checked;
    private readonly IService _twin;
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private readonly SnapshotWorkload? _snapshots;
    private readonly SnapshotChecker _snapshotChecker;
    private SnapshotHistory _history = new();
    private long _sizeBytes;
    private long _nowNanos = 1_700_000_000_000_000_000;
    private long? _spaceLimit;
    private int _version;
    private (Digest State, long SizeBytes, int Version) _consistent;

    /// <summary>The snapshot checker reads whole trees from the same volume, which is no work of the service.</summary>
    private long _checkerReads;

    public FileServiceFuzzer(ulong seed, bool hasSnapshots = false, bool hasChunks = false)
    {
        (_random, _hasHolders, _hasChunks) = (new SimRandom(seed), seed % 2 == 0, hasChunks);
        _operations = new RandomOperations(_random, _calls, hasChunks);
        _clients = _calls.AsLimited(ClientGroup).Clients;
        _snapshots = hasSnapshots ? new SnapshotWorkload(_random.Fork()) : null;
        // Snapshots reserve about 3 MB.
        int moreMegabytes = (hasSnapshots ? 4 : 0) + (hasChunks ? 4 : 0);
        _sizeBytes = _foundingBytes = (_operations.Pick(1L, 1, 3, 3, 24) + moreMegabytes) << 20;
        _version = hasChunks ? ProtocolVersion.Latest : _operations.Pick(7, 8, ProtocolVersion.Latest);
        long zone = _operations.Pick(Zone.DefaultBlocks, Zone.DefaultBlocks, _sizeBytes / Volume.BlockBytes / 5);
        var config = new ClusterConfig
        {
            Replicas = [],
            Clients = _clients,
            Administrators = Administrators.Single(new byte[65]),
        };
        (_pages, _twinPages) = (new PagedState(_sizeBytes + GrowthBytes), new PagedState(_sizeBytes + GrowthBytes));
        _service = new DriveService(config) { ZoneBlocks = zone, HolderBlocks = HolderBlocks };
        _twin = new DriveService(config) { ZoneBlocks = zone, HolderBlocks = HolderBlocks };
        _checked = new DelegationChecker(_service, config, (what, _) => Events.Add(what));
        _snapshotChecker = new SnapshotChecker(_service, config, what => Events.Add(what));
        _service.Open(RegionOf(_pages));
    }

    /// <summary>How often each status came, so that a test can tell that the limits were reached.</summary>
    public Dictionary<Errno, int> Statuses { get; } = [];

    /// <summary>How often each event of the checkers occurred, and each operation succeeded.</summary>
    public Tally Events { get; } = new();

    private Volume Volume => _service.Volume;

    /// <summary>The used space without the one block that a revocation takes, which must not fail.</summary>
    private long CheckedBytes => Volume.Space.UsedBytes - Annex.Read(Volume, AnnexPage.SilentHolders).Length;

    private bool HasBackgroundWork => _service.HasChoresIn(
        new ExecutionContext { Version = _version, Clients = [.. _clients], ClockNanos = _nowNanos + 1 });

    public void Dispose()
    {
        _calls.Dispose();
        _pages.Dispose();
        _twinPages.Dispose();
    }

    public void Run(int steps)
    {
        _calls.AsRoot().Instead = Execute;
        _calls.ReclaimOrphans();
        _calls.SetAttr(FileHandle.Root, SetAttrMask.Mode, 0x1ff);
        for (int step = 0; step < steps; step++)
        {
            if (step == steps / 2)
            {
                _version = ProtocolVersion.Latest;
            }
            ChangeCircumstances();
            if (HasBackgroundWork && _random.PerMille(_snapshots is null ? 60 : 200))
            {
                Step([]);
                continue;
            }
            if (_snapshots is not null && _version >= 8 && _random.PerMille(120))
            {
                StepOnSnapshots(_snapshots);
                continue;
            }
            byte[] operation = _hasHolders && _version >= (_calls.Client == 1 ? 9 : 8) && _random.PerMille(200)
                ? _operations.OfHolder(Turn()) : _operations.Next(anyInode: _version >= 8);
            Reply reply = Step(operation);
            Statuses[reply.Status] = Statuses.GetValueOrDefault(reply.Status) + 1;
            if (reply.Status == Errno.Ok)
            {
                _operations.Learn(OpOf(operation), operation, reply);
                Events.Add($"{OpOf(operation)}");
            }
            CheckReach(_operations.Pick(_operations.AnyFile(), _operations.AnyDirectory()));
        }
        if (_snapshots is not null)
        {
            DeleteAllSnapshots();
        }
        CheckThatAllSpaceComesBack();
    }

    private StateRegion RegionOf(PagedState pages) => new(pages, 0, _sizeBytes) { FoundingBytes = _foundingBytes };

    private void StepOnSnapshots(SnapshotWorkload snapshots)
    {
        void Call(byte[] operation)
        {
            Reply reply = Step(operation);
            snapshots.Learn(operation, [.. BitConverter.GetBytes((int)reply.Status), .. reply.Body]);
        }
        if (_random.PerMille(800))
        {
            Call(SnapshotWorkload.List());
        }
        Action action = _random.Below(40) switch
        {
            < 5 => () => Call(snapshots.Create()),
            < 12 => () => Call(snapshots.Restore()),
            < 18 => () => Step(snapshots.Deletion().Encode(), isCommand: true),
            < 20 => () => Step(snapshots.Schedule(20 * MinuteNanos).Encode(), isCommand: true),
            < 24 => () => _nowNanos += _operations.Pick(1, 2, 4, 600) * MinuteNanos,
            < 25 => Resize,
            < 28 => () => _snapshotChecker.Verify(_history),
            _ => () => Step(snapshots.InSnapshot(_operations.Next(anyInode: true))),
        };
        action();
        if (_random.PerMille(400))
        {
            FinishBackgroundWork();
        }
    }

    private void Resize()
    {
        _sizeBytes = Math.Min(_sizeBytes + (_operations.Pick(1, 3) << 20), _foundingBytes + GrowthBytes);
        _service.Open(RegionOf(_pages));
        Step([]);
    }

    /// <summary>Waits out their minimum age in steps that the drive's clock follows.</summary>
    private void DeleteAllSnapshots()
    {
        _snapshotChecker.Verify(_history);
        for (int i = 0; i == 0 || !_history.Snapshots.IsEmpty; i++)
        {
            Assert.True(i < 20, "snapshots cannot be deleted");
            Step(new DriveCommand([.. _history.Snapshots.Keys.Take(DriveCommand.MaxDeleted)],
                default(SnapshotSchedule)).Encode(), isCommand: true);
            _nowNanos += 4 * MinuteNanos;
            FinishBackgroundWork();
        }
    }

    /// <summary>Of a Fenced, the operation in it.</summary>
    private static FileOp OpOf(byte[] operation)
    {
        var reader = new WireReader(operation);
        var op = (FileOp)reader.U16();
        reader.Bytes(((reader.U16() + 2) * sizeof(uint)) + LockFence.WireBytes);
        return op == FileOp.Fenced ? (FileOp)reader.U16() : op;
    }

    /// <summary>The changes that the present client has sent under its partial delegation; null without one.</summary>
    private ulong? Turn() => Volume.Super.Delegations.ActiveSlotOf(_calls.Client) is >= 0 and var slot
        ? Volume.GetDelegation(slot).Changes : null;

    private void ChangeCircumstances()
    {
        _nowNanos += _operations.Pick(0, 0, 100_000, 50_000_000, _random.PerMille(100) ? 9_000_000_000 : 0);
        if (_random.PerMille(20))
        {
            // Full for content, for names, or for changes that a mount has answered.
            long near = Volume.Space.UsedBytes + (_random.Below(_operations.Pick(3, 40)) * Volume.BlockBytes)
                + _operations.Pick(0, 0, Inode.SizeBytes);
            _spaceLimit = _operations.Pick<long?>(null, null, near, near - SpareBytes, near - (2 * SpareBytes));
        }
        // Full disks refuse every reservation.
        if (_hasChunks && _random.PerMille(50))
        {
            _spaceLimit = null;
        }
        if (_random.PerMille(400))
        {
            _calls.AsLimited(ClientGroup);
        }
        else
        {
            _calls.AsRoot();
        }
        if (_calls.Client == 0 && _random.PerMille(400))
        {
            _calls.Client = 2;
        }
        _calls.Uid = _calls.Gid = _calls.Client == 1 ? 1000 : _operations.Pick(0u, 0u, 1001u);
        _calls.Groups = _operations.Pick<uint[]>([], [ClientGroup], [0, 60], [FileLimits.CapableGroup]);
    }

    /// <param name="operation">Empty for a background step.</param>
    private Reply Step(byte[] operation, bool isCommand = false)
    {
        FileOp op = isCommand ? 0 : OpOf(operation);
        (long lastChange, long used, var quotas) = (Volume.Super.LastChangeNanos, CheckedBytes, Quotas());
        Reply reply = default;
        // Before version 8 each change in a Changes may be an Allocate or a Copy of 128 blocks.
        long byBatch = _version < 8 ? 2500 + (FileLimits.MaxChanges * 128) : 2500;
        long dirtied = op == FileOp.Changes ? byBatch : 700;
        _checkerReads = 0;
        Work work = Work.Of(_pages, Volume, () => reply = Execute(operation, isCommand));
        (work with { Reads = work.Reads - _checkerReads })
            .AssertAtMost(reads: op == FileOp.Changes ? 80_000 : 30_000, dirtied);
        CheckState();
        if (_version < 8)
        {
            return reply;
        }
        Assert.True(reply.Status == Errno.Ok || op == FileOp.WriteParts || lastChange == Volume.Super.LastChangeNanos,
            $"{op} changed a file and gave {reply.Status}");
        // The reserve of a restore takes nothing yet.
        Assert.True(CheckedBytes <= used || op is FileOp.SetAttr or FileOp.Changes
            || Volume.Space.LeftBytes >= -SpareBytes - Volume.Space.DiskBytesForRestore,
            $"{op} took more than the disks have");
        if (_calls.Client == 1 && op is not (0 or FileOp.Changes or FileOp.SetAttr))
        {
            CheckQuotas(op, quotas);
        }
        return reply;
    }

    private void CheckState()
    {
        Digest digest = Work.Checkpoint(_pages);
        Assert.Equal(digest, Work.Checkpoint(_twinPages));
        // Two steps in three change nothing.
        if (_consistent != (digest, _sizeBytes, _version))
        {
            Assert.Empty(ConsistencyCheck.Run(_service));
            _consistent = (digest, _sizeBytes, _version);
        }
    }

    private Reply Execute(byte[] operation) => Execute(operation, isCommand: false);

    private Reply Execute(byte[] operation, bool isCommand, bool reopens = true)
    {
        bool isBackground = isCommand || operation.Length == 0;
        bool readOnly = !isBackground && _service.IsReadOnly(operation);
        var context = new ExecutionContext(isBackground ? default : _clients[_calls.Client].Id, ++_nowNanos, readOnly)
        {
            SpaceLimit = _spaceLimit,
            Version = _version,
            DataFragments = 2,
            Clients = isBackground ? [.. _clients] : null,
        };
        if (reopens)
        {
            _twin.Open(RegionOf(_twinPages));
        }
        _pages.ReadOnlyGuard = readOnly;
        byte[] result = _result[.._checked.Execute(context, operation, _result)];
        _pages.ReadOnlyGuard = false;
        Assert.True(_result.AsSpan(0, _twin.Execute(context, operation, _result)).SequenceEqual(result));
        if (_snapshots is not null && !readOnly)
        {
            long before = Volume.InodeReads + Volume.BlockReads;
            _history = _snapshotChecker.After(_history, context, operation, result);
            _checkerReads = Volume.InodeReads + Volume.BlockReads - before;
        }
        return isBackground ? default : new Reply((Errno)BitConverter.ToInt32(result), result[sizeof(int)..]);
    }

    private Dictionary<ulong, Quota> Quotas()
    {
        var all = new Dictionary<ulong, Quota>();
        for (ulong at = _service.Quotas.Next(0); at != ulong.MaxValue; at = _service.Quotas.Next(at + 1))
        {
            all[at] = _service.Quotas.Get(at);
        }
        return all;
    }

    private void CheckQuotas(FileOp op, Dictionary<ulong, Quota> before)
    {
        // A new name may split several blocks of its directory, and brings along what was not counted yet.
        bool isExact = op is FileOp.Write or FileOp.WriteParts or FileOp.Allocate or FileOp.Copy or FileOp.SetExtended
            or FileOp.CreateUnnamed or FileOp.Attach or FileOp.Clone;
        foreach ((ulong subject, Quota now) in Quotas())
        {
            Quota old = before.GetValueOrDefault(subject);
            Assert.True((op is FileOp.Link or FileOp.Rename || now.Inodes <= old.Inodes
                    || old.Allows(now.Inodes - old.Inodes, 0))
                && (!isExact || now.Blocks <= old.Blocks || old.Allows(0, now.Blocks - old.Blocks)),
                $"{op} passed the quota of {subject}");
        }
    }

    private void CheckReach(FileHandle handle)
    {
        Inode inode = Volume.InodeExists(handle.Inode) ? Volume.GetInode(handle.Inode) : default;
        if (_version < 8 || inode.Nlink == 0 || inode.Generation != handle.Generation
            || Volume.Super.DelegatedTo is not (0 or 2) || Volume.Super.Delegations.Count > 0
            || !Volume.Super.Parents.WasScanned)
        {
            return;
        }
        _calls.AsLimited(ClientGroup).Instead = Execute;
        bool isReached = _calls.GetAttr(handle).Status == Errno.Ok;
        // The twin has just been reopened, and these many calls only read.
        _calls.Instead = operation => Execute(operation, isCommand: false, reopens: false);
        bool hasPath = handle == FileHandle.Root || HasPath(FileHandle.Root, handle);
        _calls.Instead = Execute;
        bool knowsAllParents = inode.IsDirectory || (inode.Nlink <= 2 && !HasBackgroundWork);
        // In doubt it reaches its own files, and no others.
        bool mayErr = inode.Uid == 1000 ? isReached && !inode.IsDirectory && inode.HasUnrecordedNames
            : hasPath && !knowsAllParents;
        Assert.True(isReached == hasPath || mayErr,
            $"inode {handle.Inode} is reached: {isReached}, has a path: {hasPath}");
    }

    /// <summary>From the top down, by the service's ordinary permission checks.</summary>
    private bool HasPath(FileHandle directory, FileHandle wanted)
    {
        bool Searches(params uint[] groups)
        {
            _calls.Groups = groups;
            return _calls.Access(directory, 1).Status == Errno.Ok;
        }
        return (Volume.GetInode(directory.Inode).Uid == 1000 || Searches() || Searches(ClientGroup))
            && EntriesOf(directory).Any(e => e.Handle == wanted || (e.IsDirectory && HasPath(e.Handle, wanted)));
    }

    private List<(byte[] Name, FileHandle Handle, bool IsDirectory)> EntriesOf(FileHandle directory)
    {
        var entries = new List<(byte[] Name, uint Inode)>();
        _service.Directories.Visit(Volume.GetInode(directory.Inode), 0, ref entries,
            static (ref List<(byte[], uint)> all, ulong _, uint inode, scoped ReadOnlySpan<byte> name) =>
            {
                all.Add((name.ToArray(), inode));
                return true;
            });
        return [.. entries.Select(e => (e.Name, new FileHandle(e.Inode, Volume.GetInode(e.Inode).Generation),
            Volume.GetInode(e.Inode).IsDirectory))];
    }

    /// <summary>The other clients are revoked, and root removes every name and quota.</summary>
    private void CheckThatAllSpaceComesBack()
    {
        _clients[1] = _clients[1] with { IsRevoked = true };
        _clients[2] = _clients[2] with { IsRevoked = true };
        _calls.AsRoot().Instead = operation => Step(operation);
        _calls.Return();
        FinishBackgroundWork();
        Empty(FileHandle.Root);
        _calls.SetQuota(FileHandle.Root, null, 0, 0);
        foreach (ulong user in Quotas().Keys.Where(subject => subject < FileLimits.FirstTree))
        {
            Assert.Equal(Errno.Ok, _calls.SetQuota(FileHandle.Root, (uint)user, 0, 0).Status);
        }
        for (int i = 0; i == 0 || Volume.Super.InodesFree < Volume.Super.InodeCount - 1; i++)
        {
            Assert.True(i < Volume.Super.InodeCount, "inodes stay in use");
            _nowNanos += 40_000_000_000;
            _calls.ReclaimOrphans();
        }
        _nowNanos += ChunkWire.ReservationNanos;
        FinishBackgroundWork();
        long blocks = Volume.BlocksOfChunkTables() + (Volume.GetInode(1).HasXattrs ? 1 : 0);
        Assert.Equal(Inode.SizeBytes + (blocks * Volume.BlockBytes), Volume.Space.UsedBytes);
    }

    private void FinishBackgroundWork()
    {
        for (int i = 0; HasBackgroundWork; i++)
        {
            Assert.True(i < 1000, "the background work does not end");
            // It may wait for a holder.
            if (_snapshots is not null)
            {
                _nowNanos += 200_000_000;
            }
            Step([]);
        }
    }

    private void Empty(FileHandle directory)
    {
        Unprotect(directory);
        foreach ((byte[] name, FileHandle handle, bool isDirectory) in EntriesOf(directory))
        {
            Unprotect(handle);
            if (isDirectory)
            {
                Empty(handle);
            }
            Assert.Equal(Errno.Ok, _calls.Call(isDirectory ? FileOp.Rmdir : FileOp.Unlink, (ref WireWriter w) =>
            {
                w.Handle(directory);
                w.Name(name);
                w.U16(0);
            }).Status);
        }
    }

    private void Unprotect(FileHandle file)
    {
        if (Volume.GetInode(file.Inode).IsProtected)
        {
            _calls.Call(FileOp.Protect, (ref WireWriter w) =>
            {
                w.Handle(file);
                w.U32(0);
            });
        }
    }
}

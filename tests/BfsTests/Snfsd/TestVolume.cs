using System.Buffers;
using BfsCore;
using BfsCore.Model;
using BfsCore.Model.Configuration;
using BfsCore.State;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsReplica.FileService.Operations;
using BfsReplica.FileService.Snapshots;
using BfsReplica.FileService.Storage;
using BfsSim.Services;
using ExecutionContext = BfsCore.ExecutionContext;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Snfsd;

internal readonly record struct Reply(Errno Status, byte[] Body)
{
    public FileAttributes Attributes(int at = 0) => new WireReader(Body.AsSpan(at)).Attributes();

    public FileHandle Handle => Attributes().Handle;

    /// <summary>What follows the attributes at the start.</summary>
    public byte[] Content => Body[FileAttributes.WireBytes..];
}

internal sealed record Entry(string Name, ulong NextCookie, FileAttributes Attributes);

/// <summary>One operation of a Changes.</summary>
internal readonly record struct Change(long TimeNanos, FileHandle Made, byte[] Operation);

/// <summary>A file service on memory, called as the relay calls it.</summary>
internal sealed class TestVolume : IDisposable
{
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];
    private long _time = 1_700_000_000_000_000_000;

    /// <param name="stored">What the region holds at first; else it is blank.</param>
    /// <param name="maxBytes">Up to which <see cref="Resize"/> may enlarge it.</param>
    public TestVolume(long sizeBytes = 16 << 20, bool rootSquash = false, uint ownerUid = 0, uint ownerGid = 0,
        ReadOnlySpan<byte> stored = default, long zoneBlocks = Zone.DefaultBlocks, int? version = null,
        int clientCount = 2, long maxBytes = 0, bool hasAdministrators = true,
        int restoreStep = RestoreClient.MaxPerStep)
    {
        Pages = new PagedState(Math.Max(FoundingBytes = sizeBytes, maxBytes));
        stored.CopyTo(Pages.Window(0, sizeBytes).Modify(0, stored.Length));
        var clients = Enumerable.Range(0, clientCount).Select(i =>
            new ClientInfo(new ClientId(Limits.FirstClientId + i), $"c{i}", new byte[65], rootSquash, []));
        Clients = [.. clients];
        Service = new DriveService(new ClusterConfig
        {
            Replicas = [],
            Clients = [.. clients],
            Administrator = new byte[65],
            OwnerUid = ownerUid,
            OwnerGid = ownerGid,
            Administrators = hasAdministrators ? Administrators.Single(new byte[65]) : Administrators.None,
        })
        { ZoneBlocks = zoneBlocks, RestoreStep = restoreStep };
        Version = version ?? ProtocolVersion.Latest;
        Service.Open(Pages.Window(0, sizeBytes));
        ResultPages = new ResultPages(Pages, 0);
        Reader = new DriveReader(Service, () => Context with { Client = Clients[0].Id });
        if (stored.IsEmpty)
        {
            // As a client that mounted long ago.
            _time -= 60_000_000_000;
            Assert.Equal(Errno.Ok, ReclaimOrphans().Status);
            _time += 60_000_000_000;
        }
    }

    public PagedState Pages { get; }
    public long FoundingBytes { get; }
    public DriveService Service { get; }
    public ResultPages ResultPages { get; }

    /// <summary>Reads whole trees and the list of snapshots, as root on client 0.</summary>
    public DriveReader Reader { get; }

    /// <summary>The credentials of the next operations.</summary>
    public uint Uid { get; set; }
    public uint Gid { get; set; }
    public uint[] Groups { get; set; } = [];
    public int Client { get; set; }

    /// <summary>Those of the client, in place of what the cluster began with.</summary>
    public ClientInfo? Rights { get; set; }

    /// <summary>The agreed time that the next ordered operation gets.</summary>
    public long NextTime
    {
        get => _time + 1;
        set => _time = value - 1;
    }

    /// <summary>By how much the wall clock is ahead of that.</summary>
    public long ClockOffsetNanos { get; set; }

    public long StepBackNanos { get; set; }

    /// <summary>What the hosts' disks can take.</summary>
    public long? SpaceLimit { get; set; }

    /// <summary>What the replicas have agreed on.</summary>
    public int Version { get; set; }

    /// <summary>Of new chunks; 0 if the drive keeps its data in pages.</summary>
    public int DataFragments { get; set; } = 2;

    /// <summary>Reads are ordered like mutations, as when a mount retries them.</summary>
    public bool OrdersReads { get; set; }

    /// <summary>What the last operation read and changed.</summary>
    public TouchedParts Parts { get; } = new();

    /// <summary>Takes the operations in place of the service.</summary>
    public Func<byte[], Reply>? Instead { get; set; }

    public Reply Call(FileOp op, WriteArguments write)
    {
        byte[] operation = Operation(op, write, Uid, Gid, Groups);
        return Instead is { } take ? take(operation) : Execute(operation);
    }

    /// <summary>The bytes of an operation.</summary>
    public static byte[] Operation(FileOp op, WriteArguments write, uint uid = 0, uint gid = 0, params uint[] groups)
    {
        byte[] buffer = ArrayPool<byte>.Shared.Rent(BulkLimits.MaxMessageBytes);
        buffer.AsSpan(0, Limits.MaxOperationBytes).Clear();
        var writer = new WireWriter(buffer);
        writer.U16((ushort)op);
        writer.U16((ushort)groups.Length);
        writer.U32(uid);
        writer.U32(gid);
        foreach (uint group in groups)
        {
            writer.U32(group);
        }
        write(ref writer);
        byte[] operation = buffer[..writer.Length];
        ArrayPool<byte>.Shared.Return(buffer);
        return operation;
    }

    public Reply Execute(ReadOnlySpan<byte> operation)
    {
        bool readOnly = !OrdersReads && Service.IsReadOnly(operation);
        Parts.Clear();
        var context = new ExecutionContext(new ClientId(Limits.FirstClientId + Client), readOnly
            ? _time : ++_time, readOnly, readOnly ? ResultPages : null, Parts)
        {
            SpaceLimit = SpaceLimit,
            Rights = Rights,
            DataFragments = DataFragments,
            Version = Version,
            ClockNanos = _time + ClockOffsetNanos,
            StepBackNanos = StepBackNanos,
        };
        Pages.ReadOnlyGuard = readOnly;
        ResultPages.Clear();
        int length = Service.Execute(context, operation, _result);
        Pages.ReadOnlyGuard = false;
        // A replica that does not send the result must compute the same digest from the placed pages.
        Digest digest = ResultPages.Complete(_result.AsSpan(0, length), whole: false);
        ResultPages.Complete(_result.AsSpan(0, length), whole: true);
        Assert.Equal(ContentDigest.Of(_result.AsSpan(0, length)), digest);
        var reader = new WireReader(_result.AsSpan(0, length));
        return new Reply((Errno)reader.I32(), reader.ToEnd().ToArray());
    }

    /// <summary>Runs one step of background work.</summary>
    public void DoBackgroundWork() => ExecuteWithoutClient([]);

    /// <summary>The same while the replicas' saves keep up.</summary>
    public void DoLargeStep() => ExecuteWithoutClient([], isLargeStep: true);

    /// <summary>As if the administrators had signed it.</summary>
    public void Command(DriveCommand command) => ExecuteWithoutClient(command.Encode());

    /// <inheritdoc cref="Command"/>
    public void Evict(int client) =>
        ExecuteWithoutClient(new EvictCommand(new ClientId(Limits.FirstClientId + client)).Encode());

    /// <inheritdoc cref="Command"/>
    public void Seal(bool isSealed) => ExecuteWithoutClient(new SealCommand(isSealed).Encode());

    /// <summary>As before another client takes the place.</summary>
    public void Forget(int client)
    {
        _time++;
        ((IService)Service).Forget(Context with { Client = Clients[client].Id, Clients = Clients });
    }

    /// <summary>Enlarges the region, as the engine does.</summary>
    public void Resize(long sizeBytes)
    {
        Service.Open(new StateRegion(Pages, 0, sizeBytes) { FoundingBytes = FoundingBytes });
        DoBackgroundWork();
    }

    private void ExecuteWithoutClient(byte[] operation, bool isLargeStep = false)
    {
        Parts.Clear();
        _time++;
        Service.Execute(Context with { Parts = Parts, Clients = [.. Clients], IsLargeStep = isLargeStep }, operation,
            _result);
    }

    private ExecutionContext Context => new(default, _time, ReadOnly: false)
    {
        SpaceLimit = SpaceLimit,
        Version = Version,
        ClockNanos = _time + ClockOffsetNanos,
    };

    /// <summary>The clients that background work sees.</summary>
    public ClientInfo[] Clients { get; }

    public bool HasBackgroundWork => Service.HasChoresIn(
        new ExecutionContext { Version = Version, Clients = [.. Clients], ClockNanos = NextTime + ClockOffsetNanos });

    /// <returns>How many there were.</returns>
    public int FinishBackgroundWork()
    {
        int count = 0;
        for (; HasBackgroundWork; count++)
        {
            Assert.True(count < 100_000, "the background work does not end");
            DoBackgroundWork();
        }
        return count;
    }

    /// <summary>The next operations come from root on client 0, which may do everything.</summary>
    public TestVolume AsRoot()
    {
        (Client, Uid, Gid, Groups, Rights) = (0, 0, 0, [], null);
        return this;
    }

    /// <summary>The next operations come from user 1000 on client 1, which may act as no other user.</summary>
    public TestVolume AsLimited(params uint[] allowedGroups)
    {
        Clients[1] = Clients[1] with { RootSquash = true, AllowedUids = [1000], AllowedGids = allowedGroups };
        (Client, Uid, Gid, Groups, Rights) = (1, 1000, 1000, [], Clients[1]);
        return this;
    }

    /// <summary>The next operations come from root on client 1, which is confined to a directory.</summary>
    public TestVolume AsConfined(string path)
    {
        Clients[1] = Clients[1] with { Subdirectory = path };
        (Client, Uid, Gid, Groups, Rights) = (1, 0, 0, [], Clients[1]);
        return this;
    }

    /// <summary>The operation that a call would send.</summary>
    public byte[] Encode(Action call)
    {
        byte[] operation = [];
        Instead = bytes =>
        {
            operation = bytes;
            return default;
        };
        call();
        Instead = null;
        return operation;
    }

    /// <summary>Sends these changes as the present user.</summary>
    public Errno[] Batch(params Change[] changes)
    {
        byte[] operation = ChangesOperation(changes);
        BitConverter.TryWriteBytes(operation.AsSpan(4), Uid);
        Reply reply = Execute(operation);
        Assert.Equal(Errno.Ok, reply.Status);
        var reader = new WireReader(reply.Body.AsSpan(sizeof(long)));
        var results = new Errno[changes.Length];
        for (int i = 0; i < results.Length; i++)
        {
            results[i] = (Errno)reader.I32();
            reader.Name();
        }
        return results;
    }

    /// <summary>An ACL that gives the owner everything.</summary>
    /// <param name="named">Tag (2: user, 8: group), id and permissions of one more entry.</param>
    public static byte[] Acl((ushort Tag, uint Id, ushort Rights) named, ushort others)
    {
        (ushort Tag, uint Id, ushort Rights)[] entries = [(1, 0, 7), (4, 0, 0), (16, 0, 7), (32, 0, others), named];
        return [2, 0, 0, 0, .. entries.OrderBy(e => e.Tag).SelectMany(e =>
            (byte[])[(byte)e.Tag, 0, (byte)e.Rights, 0, .. BitConverter.GetBytes(e.Id)])];
    }

    public Reply SetExtended(FileHandle file, string name, byte[] value, ExtendedChange change = ExtendedChange.Set) =>
        Call(FileOp.SetExtended, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.Name(Bytes(name));
            w.U8((byte)change);
            w.Bytes(value);
        });

    public Reply CreateUnnamed(FileHandle directory) => Call(FileOp.CreateUnnamed, (ref WireWriter w) =>
    {
        w.Handle(directory);
        w.U32(0x1b6);
    });

    /// <summary>Exclusive locks on the first so many bytes, one each.</summary>
    public Reply LockBytes(FileHandle file, int count) => Call(FileOp.SetLocks, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U16((ushort)count);
        for (ulong at = 0; at < (ulong)count; at++)
        {
            w.U8((byte)LockKind.Exclusive);
            w.U8(0);
            w.U64(at);
            w.U64(at);
        }
    });

    /// <summary>Delegate as a mount of this build sends it.</summary>
    public Reply DelegateKnowingAll(int count) => Call(FileOp.Delegate, (ref WireWriter w) =>
    {
        w.U16((ushort)count);
        w.Bytes([1, 1, 1]);
    });

    public delegate void WriteArguments(ref WireWriter writer);

    public static byte[] Bytes(string text) => System.Text.Encoding.UTF8.GetBytes(text);

    public Reply Lookup(FileHandle parent, string name) => Call(FileOp.Lookup, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(Bytes(name));
    });

    public Reply GetAttr(FileHandle handle) => Call(FileOp.GetAttr, (ref WireWriter w) => w.Handle(handle));

    public Reply SetAttr(FileHandle handle, SetAttrMask mask, uint mode = 0, uint uid = 0, uint gid = 0, ulong size = 0,
        long atime = 0, long mtime = 0) => Call(FileOp.SetAttr, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.U32((uint)mask);
        w.U32(mode);
        w.U32(uid);
        w.U32(gid);
        w.U64(size);
        w.I64(atime);
        w.I64(mtime);
    });

    /// <summary>The reply's attributes follow one byte.</summary>
    public Reply Create(FileHandle parent, string name, uint mode = 0x1a4, bool exclusive = false) =>
        Call(FileOp.Create, (ref WireWriter w) =>
        {
            w.Handle(parent);
            w.Name(Bytes(name));
            w.U32(mode);
            w.U8(exclusive ? (byte)1 : (byte)0);
        });

    public FileHandle NewFile(FileHandle parent, string name, uint mode = 0x1a4)
    {
        Reply reply = Create(parent, name, mode, exclusive: true);
        Assert.Equal(Errno.Ok, reply.Status);
        return reply.Attributes(1).Handle;
    }

    public FileHandle NewDirectory(FileHandle parent, string name, uint mode = 0x1ed)
    {
        Reply reply = Mkdir(parent, name, mode);
        Assert.Equal(Errno.Ok, reply.Status);
        return reply.Handle;
    }

    public Reply Mkdir(FileHandle parent, string name, uint mode = 0x1ed) => Call(FileOp.Mkdir, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(Bytes(name));
        w.U32(mode);
    });

    public Reply Mknod(FileHandle parent, string name, uint mode, uint rdev = 0) =>
        Call(FileOp.Mknod, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(Bytes(name));
        w.U32(mode);
        w.U32(rdev);
    });

    public Reply Symlink(FileHandle parent, string name, string target) => Call(FileOp.Symlink, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(Bytes(name));
        w.Name(Bytes(target));
    });

    public Reply Readlink(FileHandle handle) => Call(FileOp.Readlink, (ref WireWriter w) => w.Handle(handle));

    public Reply Remove(FileOp op, FileHandle parent, string name, params FileHandle[] held) =>
        Call(op, (ref WireWriter w) =>
    {
        w.Handle(parent);
        w.Name(Bytes(name));
        WriteHeld(ref w, held);
    });

    public Reply Unlink(FileHandle parent, string name, params FileHandle[] held) =>
        Remove(FileOp.Unlink, parent, name, held);

    public Reply Rmdir(FileHandle parent, string name) => Remove(FileOp.Rmdir, parent, name);

    public Reply Rename(FileHandle from, string name, FileHandle to, string newName,
        RenameFlags flags = RenameFlags.None,
        params FileHandle[] held) => Call(FileOp.Rename, (ref WireWriter w) =>
    {
        w.Handle(from);
        w.Name(Bytes(name));
        w.Handle(to);
        w.Name(Bytes(newName));
        w.U32((uint)flags);
        WriteHeld(ref w, held);
    });

    private static void WriteHeld(ref WireWriter w, FileHandle[] held)
    {
        w.U16((ushort)held.Length);
        foreach (FileHandle handle in held)
        {
            w.Handle(handle);
        }
    }

    public Reply Link(FileHandle handle, FileHandle parent, string name) => Call(FileOp.Link, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.Handle(parent);
        w.Name(Bytes(name));
    });

    public Reply Read(FileHandle handle, ulong offset, uint count) => Call(FileOp.Read, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.U64(offset);
        w.U32(count);
    });

    /// <summary>The content follows the reply's attributes.</summary>
    public Reply Open(FileHandle handle, uint count) => Call(FileOp.Open, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.U32(count);
    });

    public Reply Write(FileHandle handle, ulong offset, byte[] data, byte flags = 0) =>
        Call(FileOp.Write, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.U64(offset);
        w.U8(flags);
        w.Bytes(data);
    });

    public Reply WriteParts(FileHandle handle, byte flags, params (ulong Offset, byte[] Data)[] parts) =>
        Call(FileOp.WriteParts, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.U8(flags);
        w.U8((byte)parts.Length);
        foreach ((ulong offset, byte[] data) in parts)
        {
            w.U64(offset);
            w.U16((ushort)data.Length);
        }
        foreach ((_, byte[] data) in parts)
        {
            w.Bytes(data);
        }
    });

    public Reply Allocate(FileHandle handle, ulong offset, uint length, AllocateChange change) =>
        Call(FileOp.Allocate, (ref WireWriter w) =>
        {
            w.Handle(handle);
            w.U64(offset);
            w.U32(length);
            w.U8((byte)change);
        });

    public Reply Seek(FileHandle handle, ulong offset, SeekTarget target) => Call(FileOp.Seek, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.U64(offset);
        w.U8((byte)target);
    });

    public Reply Copy(FileHandle source, int from, FileHandle target, int to, int length) =>
        Call(FileOp.Copy, (ref WireWriter w) =>
        {
            w.Handle(target);
            w.U64((ulong)to);
            w.Handle(source);
            w.U64((ulong)from);
            w.U32((uint)length);
        });

    public Reply Access(FileHandle handle, uint mask) => Call(FileOp.Access, (ref WireWriter w) =>
    {
        w.Handle(handle);
        w.U32(mask);
    });

    public Reply ReleaseOrphan(FileHandle handle) => Call(FileOp.ReleaseOrphan, (ref WireWriter w) => w.Handle(handle));

    public Reply KeepOpen(params FileHandle[] open) =>
        Call(FileOp.KeepOpen, (ref WireWriter w) => WriteHeld(ref w, open));

    public Reply ReclaimOrphans() => Call(FileOp.ReclaimOrphans, (ref WireWriter w) => w.U16(FileLimits.Rules));

    public static void NoArguments(ref WireWriter w)
    {
    }

    public Reply Delegate(int count = 0) => Call(FileOp.Delegate, (ref WireWriter w) => w.U16((ushort)count));

    /// <summary>
    /// Sets the quota of a user or, without one, a directory. <see cref="FileLimits.SameQuota"/> leaves a limit
    /// unchanged.
    /// </summary>
    public Reply SetQuota(FileHandle directory, uint? user, ulong bytes, ulong files) =>
        Call(FileOp.SetQuota, (ref WireWriter w) =>
    {
        w.Handle(directory);
        w.U8((byte)(user is null ? QuotaKind.Directory : QuotaKind.User));
        w.U32(user ?? 0);
        w.U64(bytes);
        w.U64(files);
    });

    /// <summary>All quotas, requested in pages.</summary>
    public List<QuotaEntry> Quotas(int atATime = FileLimits.MaxQuotas)
    {
        var all = new List<QuotaEntry>();
        for (ulong next = 0; next != ulong.MaxValue;)
        {
            Reply reply = Call(FileOp.GetQuotas, (ref WireWriter w) =>
            {
                w.Handle(FileHandle.Root);
                w.U64(next);
                w.U16((ushort)atATime);
            });
            Assert.Equal(Errno.Ok, reply.Status);
            var reader = new WireReader(reply.Body);
            next = reader.U64();
            while (reader.Remaining > 0)
            {
                all.Add(QuotaEntry.Read(ref reader));
            }
            Assert.True(reader.Ok);
        }
        return all;
    }

    /// <summary>The inodes that a Delegate brought.</summary>
    public static FileHandle[] Reserved(Reply reply)
    {
        Assert.Equal(Errno.Ok, reply.Status);
        var reader = new WireReader(reply.Body.AsSpan(16));
        var handles = new FileHandle[reader.Remaining / FileHandle.SizeBytes];
        for (int i = 0; i < handles.Length; i++)
        {
            handles[i] = reader.Handle();
        }
        return handles;
    }

    public Reply Return() => Call(FileOp.Return, NoArguments);

    /// <summary>The body is the snapshot's id.</summary>
    public Reply CreateSnapshot(string name) => Call(FileOp.CreateSnapshot, (ref WireWriter w) => w.Name(Bytes(name)));

    /// <summary>The body is the id of the snapshot that is taken first.</summary>
    public Reply RestoreSnapshot(uint id, string path = "", RestoreOptions options = RestoreOptions.None) =>
        Call(FileOp.RestoreSnapshot, (ref WireWriter w) =>
        {
            w.U32(id);
            w.Name(Bytes(path));
            w.U8((byte)options);
        });

    public Reply Protect(FileHandle file, AttributeFlags flags) => Call(FileOp.Protect, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U32((uint)flags);
    });

    public Reply Recall() => Call(FileOp.Recall, NoArguments);

    /// <summary>Recalls as often as a mount does, until the silent holders have lost their delegations.</summary>
    public void Revoke()
    {
        for (int i = 0; i < 2 * DelegationWire.SilenceSeconds; i++)
        {
            long time = NextTime;
            Assert.Equal(Errno.EDELEGATED, Recall().Status);
            NextTime = time + RecallDeadline.MaxPollGapNanos;
        }
        Assert.Equal(Errno.Ok, Recall().Status);
    }

    public static byte[] ChangesOperation(params ReadOnlySpan<Change> changes)
    {
        Change[] all = changes.ToArray();
        return Operation(FileOp.Changes, (ref WireWriter w) =>
        {
            w.U64(FileLimits.AnyTurn);
            foreach (Change change in all)
            {
                w.I64(change.TimeNanos);
                w.Handle(change.Made);
                w.U32((uint)change.Operation.Length);
                w.Bytes(change.Operation);
            }
        });
    }

    /// <summary>Blocks available, and what each change gave.</summary>
    public (ulong Blocks, Reply[] Replies) Changes(params ReadOnlySpan<Change> changes)
    {
        Reply reply = Execute(ChangesOperation(changes));
        Assert.Equal(Errno.Ok, reply.Status);
        var reader = new WireReader(reply.Body);
        ulong blocks = reader.U64();
        var replies = new Reply[changes.Length];
        for (int i = 0; i < replies.Length; i++)
        {
            replies[i] = new Reply((Errno)reader.I32(), reader.Name().ToArray());
        }
        Assert.Equal((true, 0), (reader.Ok, reader.Remaining));
        return (blocks, replies);
    }

    public Reply Readdir(FileHandle directory, ulong cookie = 0, uint maxBytes = 4096) =>
        Call(FileOp.Readdir, (ref WireWriter w) =>
        {
            w.Handle(directory);
            w.U64(cookie);
            w.U32(maxBytes);
        });

    public List<Entry> List(FileHandle directory, ulong cookie, uint maxBytes = 4096)
    {
        Reply reply = Readdir(directory, cookie, maxBytes);
        Assert.Equal(Errno.Ok, reply.Status);
        var reader = new WireReader(reply.Body);
        var entries = new List<Entry>();
        while (reader.Remaining > 0)
        {
            ulong next = reader.U64();
            FileAttributes attributes = reader.Attributes();
            entries.Add(new Entry(System.Text.Encoding.UTF8.GetString(reader.Name()), next, attributes));
            Assert.True(reader.Ok);
        }
        return entries;
    }

    public List<Entry> ListAll(FileHandle directory, uint maxBytes = 4096)
    {
        var all = new List<Entry>();
        for (List<Entry> some = List(directory, 0, maxBytes); some.Count > 0; some =
            List(directory, all[^1].NextCookie, maxBytes))
        {
            all.AddRange(some);
        }
        return all;
    }

    public (ulong BlocksFree, ulong InodesFree) Free()
    {
        Reply reply = Call(FileOp.Statfs, (ref WireWriter w) => w.Handle(FileHandle.Root));
        var reader = new WireReader(reply.Body);
        reader.Bytes(16);
        ulong blocks = reader.U64();
        reader.Bytes(16);
        return (blocks, reader.U64());
    }

    public void Dispose() => Pages.Dispose();
}

using BfsClient.Mount.Cache;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.Vfs;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Protocol;
using FileAttributes = BfsDrive.Protocol.FileAttributes;

namespace BfsTests.Fuse;

/// <summary>
/// A mount that takes encoded operations and encodes its results, so that these can be compared with the drive's byte
/// for byte.
/// </summary>
internal sealed class EncodedMount
{
    private readonly Dictionary<ulong, int> _writing = [];
    private readonly byte[] _body = new byte[Limits.MaxResultBytes];
    private readonly TestDrive _drive;

    /// <param name="delegates">The mount requests the delegation, and predicts results.</param>
    /// <param name="uid">Of the mount itself.</param>
    public EncodedMount(TestDrive drive, int maxInodes = 1 << 17, bool delegates = false, uint uid = 0)
    {
        _drive = drive;
        MountStackOptions options = new(AttributeMicros: 0, Strict: false, new Caller(uid, uid))
        {
            Lease = drive.Own,
            UsesDelegation = delegates,
            Rights = drive.Own.Rights,
            MaxInodes = maxInodes,
        };
        Stack = new MountStack(drive.Own, options, drive.NowMicros, drive.Timers.After, new TestLog().Add);
    }

    public MountStack Stack { get; }
    public long Hits => Stack.Cache.Hits;
    public long Predicted => Stack.Mutator.Predicted;
    public long Mispredicted => Stack.Mutator.Mispredicted;

    /// <summary>For an operation that does not wait.</summary>
    /// <returns>The status, and then the body.</returns>
    public byte[] Execute(byte[] operation) => ResultOf(InvokeAsync(operation, _body), _body);

    /// <summary>The status and the body of a result that has arrived.</summary>
    public static byte[] ResultOf(ValueTask<InvokeResult> pending, byte[] body)
    {
        Assert.True(pending.IsCompleted);
        InvokeResult result = pending.Result;
        return [.. BitConverter.GetBytes((int)result.Status), .. body.AsSpan(0, result.BodyBytes)];
    }

    public ValueTask<InvokeResult> InvokeAsync(byte[] operation, Memory<byte> body)
    {
        WireReader reader = new(operation);
        var op = (FileOp)reader.U16();
        int groups = reader.U16();
        Credentials by = new(reader.U32(), reader.U32(), new uint[groups]);
        for (int i = 0; i < groups; i++)
        {
            by.Groups[i] = reader.U32();
        }
        FileHandle file = reader.Handle();
        byte[] rest = reader.ToEnd().ToArray();
        return _drive.IsReadOnly(operation) ? AskAsync(op, by, file, rest, body) : op switch
        {
            FileOp.Fsync => StatusAsync(Stack.Syncer.SyncAsync(by, file)),
            FileOp.ReclaimOrphans or FileOp.SetLocks =>
                StatusAsync(Stack.Ordered.ControlAsync(Encoded(op, by, file, rest), Delivery.Normal)),
            _ => ChangeAsync(ChangeOf(op, by, file, rest), body),
        };
    }

    private OpBuffer Encoded(FileOp op, in Credentials by, FileHandle file, byte[] rest)
    {
        OpBuffer buffer = Stack.Ordered.Rent();
        WireWriter writer = buffer.Begin(op, by, file);
        writer.Bytes(rest);
        return buffer.Written(writer);
    }

    private static async ValueTask<InvokeResult> StatusAsync(ValueTask<Errno> pending) => new(await pending, 0);

    private async ValueTask<InvokeResult> AskAsync(FileOp op, Credentials by, FileHandle file, byte[] rest,
        Memory<byte> body)
    {
        switch (op)
        {
            case FileOp.Lookup:
                return Encode(await Stack.DirectoryReader.LookUpAsync(by, file, new WireReader(rest).Name(), null),
                    body);
            case FileOp.GetAttr:
                return Encode(Stack.Cache.TryGetAttributes(by, file, out FileAttributes known)
                    ? known : await Stack.InodeReader.FetchAttributesAsync(by, file, null), body);
            case FileOp.Open:
                return await OpenAsync(by, file, new WireReader(rest).U32(), body);
            case FileOp.Read:
                return await ReadAsync(by, file, BitConverter.ToUInt64(rest),
                    body[..(int)BitConverter.ToUInt32(rest, sizeof(ulong))]);
            case FileOp.Readdir:
                return await ListAsync(by, file, BitConverter.ToUInt64(rest),
                    (int)BitConverter.ToUInt32(rest, sizeof(ulong)), body);
            case FileOp.Readlink:
                Outcome<int> target = await Stack.InodeReader.ReadLinkAsync(by, file, body, null);
                return new InvokeResult(target.Error, target.Value);
            case FileOp.Statfs:
                return Encode(await Stack.Statfs.GetAsync(by, file, null), body);
            default:
                return await Stack.Ordered.ReadAsync(Encoded(op, by, file, rest), body, null);
        }
    }

    private static InvokeResult Encode(in Outcome<FileAttributes> outcome, Memory<byte> body)
    {
        if (outcome.Failed)
        {
            return new InvokeResult(outcome.Error, 0);
        }
        new WireWriter(body.Span).Attributes(outcome.Value);
        return new InvokeResult(Errno.Ok, FileAttributes.WireBytes);
    }

    private static InvokeResult Encode(in Outcome<DriveStatistics> outcome, Memory<byte> body)
    {
        WireWriter writer = new(body.Span);
        DriveStatistics figures = outcome.Value;
        if (!outcome.Failed)
        {
            writer.U32(figures.BlockBytes);
            writer.U32(figures.NameMax);
            foreach (ulong figure in (ReadOnlySpan<ulong>)[figures.Blocks, figures.BlocksFree, figures.BlocksAvailable,
                figures.Inodes, figures.InodesFree])
            {
                writer.U64(figure);
            }
        }
        return new InvokeResult(outcome.Error, writer.Length);
    }

    private async ValueTask<InvokeResult> OpenAsync(Credentials by, FileHandle file, uint wanted, Memory<byte> body)
    {
        Outcome<FileAttributes> opened = await Stack.InodeReader.OpenAsync(by, file, withContent: true, null);
        if (opened.Failed || (opened.Value.Mode & ModeBits.TypeMask) != ModeBits.Regular
            || opened.Value.SizeBytes > wanted)
        {
            return Encode(opened, body);
        }
        InvokeResult read = await ReadAsync(by, file, 0,
            body.Slice(FileAttributes.WireBytes, (int)opened.Value.SizeBytes));
        return new InvokeResult(Errno.Ok, Encode(opened, body).BodyBytes + read.BodyBytes);
    }

    private async ValueTask<InvokeResult> ReadAsync(Credentials by, FileHandle file, ulong offset,
        Memory<byte> destination)
    {
        CachedInode inode = Stack.Cache.Inodes.GetOrAdd(file);
        if (Stack.Cache.TryRead(by, inode, offset, destination.Span, acceptsTtl: false, out int count))
        {
            return new InvokeResult(Errno.Ok, count);
        }
        Outcome<int> read = await Stack.InodeReader.FetchDataAsync(by, file, offset, destination, null);
        return new InvokeResult(read.Error, read.Value);
    }

    private async ValueTask<InvokeResult> ListAsync(Credentials by, FileHandle directory, ulong cookie, int count,
        Memory<byte> body)
    {
        var page = new DirectoryPage();
        Errno status = Stack.DirectoryReader.TryList(by, directory, cookie, count, page)
            ? Errno.Ok : await Stack.DirectoryReader.ListAsync(by, directory, cookie, count, page, null);
        return new InvokeResult(status, Encode(page, body.Span));
    }

    private static int Encode(DirectoryPage page, Span<byte> body)
    {
        WireWriter writer = new(body);
        foreach (DirectoryPage.Entry entry in page.Entries)
        {
            writer.U64(entry.Next);
            writer.Attributes(entry.Attributes);
            writer.Name(entry.Name);
        }
        return writer.Length;
    }

    private async ValueTask<InvokeResult> ChangeAsync(Mutation change, Memory<byte> body)
    {
        if (change is WriteMutation writing)
        {
            Write(writing);
        }
        Errno status = await Stack.Mutator.MutateAsync(change, null);
        if (change is WriteMutation && --_writing[change.File.Packed] == 0)
        {
            Stack.Updater.EndWriting(Stack.Cache.Inodes.GetOrAdd(change.File));
        }
        return new InvokeResult(status, status == Errno.Ok ? Encode(change, body.Span) : 0);
    }

    /// <summary>As programs write: but never to one place twice at a time.</summary>
    private void Write(WriteMutation change)
    {
        CachedInode file = Stack.Cache.Inodes.GetOrAdd(change.File);
        int others = _writing.GetValueOrDefault(change.File.Packed);
        _writing[change.File.Packed] = others + 1;
        foreach (WritePiece piece in change.Bundle.Pieces)
        {
            Stack.Updater.Write(file, piece.Offset, piece.Data, piece.Appends, DataCache.MaxFileBytes);
        }
        if (others > 0)
        {
            Stack.Cache.Data.Invalidate(file);
        }
    }

    private Mutation ChangeOf(FileOp op, Credentials by, FileHandle file, byte[] rest)
    {
        WireReader reader = new(rest);
        switch (op)
        {
            case FileOp.Create or FileOp.Mkdir or FileOp.Mknod:
                return new CreateMutation(op, by, file, reader.Name().ToArray(), reader.U32(),
                    rdev: op == FileOp.Mknod ? reader.U32() : 0, mayExist: op == FileOp.Create && reader.U8() == 0);
            case FileOp.Symlink:
                return new CreateMutation(op, by, file, reader.Name().ToArray(), 0, target: reader.Name().ToArray());
            case FileOp.Unlink or FileOp.Rmdir:
                byte[] removed = reader.Name().ToArray();
                return new RemoveMutation(op, by, file, removed, InUse(ref reader, file, removed));
            case FileOp.Rename:
                byte[] oldName = reader.Name().ToArray();
                FileHandle newParent = reader.Handle();
                byte[] newName = reader.Name().ToArray();
                return new RenameMutation(by, file, oldName, newParent, newName, (RenameFlags)reader.U32(),
                    InUse(ref reader, newParent, newName));
            case FileOp.Link:
                return new LinkMutation(by, file, reader.Handle(), reader.Name().ToArray());
            case FileOp.SetAttr:
                return new SetAttrMutation(by, file, new AttributeChange((SetAttrMask)reader.U32(), reader.U32(),
                    reader.U32(), reader.U32(), reader.U64(), reader.I64(), reader.I64()));
            case FileOp.Write:
                ulong offset = reader.U64();
                return new WriteMutation(Bundle(by, file, reader.U8(), [(offset, reader.ToEnd().ToArray())]));
            case FileOp.WriteParts:
                byte flags = reader.U8();
                (ulong Offset, byte[] Data)[] parts = new (ulong, byte[])[reader.U8()];
                for (int i = 0; i < parts.Length; i++)
                {
                    parts[i] = (reader.U64(), new byte[reader.U16()]);
                }
                foreach ((_, byte[] data) in parts)
                {
                    reader.Bytes(data.Length).CopyTo(data);
                }
                return new WriteMutation(Bundle(by, file, flags, parts));
            default:
                return new OpaqueMutation(op, by, file, rest);
        }
    }

    private WriteBundle Bundle(Credentials by, FileHandle file, byte flags, (ulong Offset, byte[] Data)[] parts)
    {
        OpenFile open = new(new OpenInode(Stack.Cache.Inodes.GetOrAdd(file)), by, OpenMode.Write);
        var bundle = new WriteBundle();
        foreach ((ulong offset, byte[] data) in parts)
        {
            var piece = new WritePiece();
            piece.Begin(open, offset, flags, data, number: 0);
            Assert.True(bundle.TryAdd(piece));
        }
        return bundle;
    }

    /// <summary>The files that an operation names, or more than it can name.</summary>
    private FilesInUse InUse(ref WireReader reader, FileHandle directory, byte[] name)
    {
        HashSet<ulong> files = [];
        int count = reader.U16();
        for (int i = 0; i < count && count < 0xFFFF; i++)
        {
            files.Add(reader.Handle().Packed);
        }
        if (count == 0xFFFF)
        {
            files.UnionWith(Enumerable.Range(0, FileLimits.MaxHeldHandles + 1).Select(i => (ulong)i));
        }
        bool isCached = Stack.Cache.Inodes.TryFindName(directory, name, out FileHandle expected);
        return new FilesInUse(files, isCached ? expected : default);
    }

    private static int Encode(Mutation change, Span<byte> body)
    {
        WireWriter writer = new(body);
        MutationResult result = change.Result;
        switch (change)
        {
            case CreateMutation or OpaqueMutation { Op: FileOp.CreateUnnamed }:
                if (change.Op == FileOp.Create)
                {
                    writer.U8(result.Existed ? (byte)1 : (byte)0);
                }
                writer.Attributes(result.Created);
                writer.Attributes(result.First);
                break;
            case RemoveMutation or RenameMutation:
                writer.U8(result.IsOrphaned ? (byte)1 : (byte)0);
                writer.Handle(result.Unlinked);
                writer.Attributes(result.First);
                if (change is RenameMutation)
                {
                    writer.Attributes(result.Second);
                }
                break;
            case LinkMutation:
                writer.Attributes(result.First);
                writer.Attributes(result.Second);
                break;
            case OpaqueMutation { Op: FileOp.ReleaseOrphan }:
                break;
            default:
                writer.Attributes(result.First);
                break;
        }
        return writer.Length;
    }
}

using System.Text;
using BfsClient.Mount.Rpc;
using BfsCore;
using BfsDrive.Protocol;
using BfsReplica.FileService;
using BfsReplica.FileService.Storage;

namespace BfsSim.Services;

/// <summary>Reads a drive as root, with read-only operations of the file protocol.</summary>
/// <param name="context">Names a client that may act as root.</param>
internal sealed class DriveReader(DriveService service, Func<ExecutionContext> context)
{
    private static readonly Credentials s_root = new(0, 0, []);

    private readonly byte[] _operation = new byte[512];
    private readonly byte[] _result = new byte[Limits.MaxResultBytes];

    private delegate void Arguments(ref WireWriter writer);

    /// <summary>With the snapshots of all pages.</summary>
    public SnapshotList Snapshots()
    {
        SnapshotList Page(int first) =>
            SnapshotList.Read(Require(FileOp.GetSnapshots, (ref WireWriter w) => w.U16((ushort)first)));
        SnapshotList list = Page(0);
        while (list.Snapshots.Count < list.Count)
        {
            list = list with { Snapshots = [.. list.Snapshots, .. Page(list.Snapshots.Count).Snapshots] };
        }
        return list;
    }

    public Errno StatusOf(FileHandle file) => Call(FileOp.GetAttr, (ref WireWriter w) => w.Handle(file), out _);

    public FileAttributes AttributesOf(FileHandle file) =>
        Require(FileOp.GetAttr, (ref WireWriter w) => w.Handle(file)).Attributes();

    /// <summary>Its root shows the snapshot's date, so the time that a restore brings back is read directly.</summary>
    public TreeNode ReadSnapshot(uint id)
    {
        TreeNode root = Read(SnapshotWire.HandleOf(id, FileHandle.Root.Inode));
        Volume view = service.Volume.NewView().Select(service.Volume.Catalog[service.Volume.Catalog.Find(id)]);
        root.Attributes = root.Attributes with { MtimeNanos = view.PeekInode(FileHandle.Root.Inode).MtimeNanos };
        return root;
    }

    public TreeNode Read(FileHandle top) => Read(AttributesOf(top), []);

    public void ReadXattrs(TreeNode node, string prefix = "")
    {
        string names = Encoding.Latin1.GetString(
            Require(FileOp.ListExtended, (ref WireWriter w) => w.Handle(node.Handle)).ToEnd());
        foreach (string name in names.Split('\0', StringSplitOptions.RemoveEmptyEntries)
            .Where(name => name.StartsWith(prefix, StringComparison.Ordinal)))
        {
            node.Xattrs[name] = Require(FileOp.GetExtended, (ref WireWriter w) =>
            {
                w.Handle(node.Handle);
                w.Name(Encoding.Latin1.GetBytes(name));
            }).ToEnd().ToArray();
        }
    }

    private TreeNode Read(FileAttributes attributes, Dictionary<FileHandle, TreeNode> seen)
    {
        if (seen.TryGetValue(attributes.Handle, out TreeNode? node))
        {
            SimulationException.Require(!node.IsDirectory, "a directory has two names");
            return node;
        }
        seen[attributes.Handle] = node = new TreeNode { Attributes = attributes };
        if ((attributes.Flags & ~AttributeFlags.Protection) != 0)
        {
            ReadXattrs(node);
        }
        if (node.IsSymlink)
        {
            node.Write(0, Require(FileOp.Readlink, (ref WireWriter w) => w.Handle(node.Handle)).ToEnd());
        }
        if (node.IsRegular)
        {
            ReadContent(node);
        }
        foreach ((string name, FileAttributes entry) in node.IsDirectory ? List(node.Handle) : [])
        {
            node.Names.Add(name, Read(entry, seen));
        }
        return node;
    }

    private List<(string Name, FileAttributes Attributes)> List(FileHandle directory)
    {
        List<(string Name, FileAttributes Attributes)> entries = [];
        for (ulong cookie = 0; cookie != FileLimits.EndCookie;)
        {
            WireReader page = Require(FileOp.Readdir, (ref WireWriter w) =>
            {
                w.Handle(directory);
                w.U64(cookie);
                w.U32(FileLimits.MaxTransferBytes);
            });
            for (cookie = FileLimits.EndCookie; page.Remaining > 0;)
            {
                cookie = page.U64();
                FileAttributes attributes = page.Attributes();
                entries.Add((Encoding.Latin1.GetString(page.Name()), attributes));
            }
        }
        return entries.FindAll(entry => entry.Name is not ("." or ".."));
    }

    private void ReadContent(TreeNode file)
    {
        for (ulong at = Seek(file, 0, SeekTarget.Data); at < file.Attributes.SizeBytes;
            at = Seek(file, at, SeekTarget.Data))
        {
            for (ulong end = Seek(file, at, SeekTarget.Hole); at < end;)
            {
                int length = (int)Math.Min(end - at, FileLimits.MaxTransferBytes);
                ReadOnlySpan<byte> data = file.Attributes.Flags.HasFlag(AttributeFlags.HasChunks)
                    ? ReadInUnit(file.Handle, at, length)
                    : Require(FileOp.Read, RangeOf(file.Handle, at, length)).ToEnd();
                SimulationException.Require(!data.IsEmpty, "a file ends before its size");
                file.Write(at, data);
                at += (ulong)data.Length;
            }
        }
    }

    private static Arguments RangeOf(FileHandle file, ulong offset, int length) => (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64(offset);
        w.U32((uint)length);
    };

    /// <summary>Up to the unit's end, with <see cref="ChunkContent"/>. MapChunks and Read must agree.</summary>
    private ReadOnlySpan<byte> ReadInUnit(FileHandle file, ulong offset, int length)
    {
        int skipped = (int)(offset % ChunkWire.UnitBytes);
        ulong start = offset - (ulong)skipped;
        (ChunkWindow window, byte[] data, bool shows) = ChunkContent.Merge(Require(FileOp.ReadMasked,
            (ref WireWriter w) =>
            {
                w.Handle(file);
                w.U64(start);
            }), start);
        WireReader map = Require(FileOp.MapChunks, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.U64(start - (start % ChunkWire.WindowBytes));
            w.U8(1);
        });
        map.U64();
        SimulationException.Require(ChunkWindow.Read(ref map) == window, "MapChunks and ReadMasked disagree");
        Errno status = Call(FileOp.Read, RangeOf(file, start, data.Length), out WireReader body);
        SimulationException.Require(shows ? status == Errno.EREMOTE : body.ToEnd().SequenceEqual(data),
            $"Read gives {status} and disagrees with ReadMasked");
        return data.AsSpan(skipped..Math.Min(data.Length, skipped + length));
    }

    /// <returns>The size if there is none.</returns>
    private ulong Seek(TreeNode file, ulong offset, SeekTarget target)
    {
        Errno status = Call(FileOp.Seek, (ref WireWriter w) =>
        {
            w.Handle(file.Handle);
            w.U64(offset);
            w.U8((byte)target);
        }, out WireReader body);
        SimulationException.Require(status is Errno.Ok or Errno.ENXIO, $"Seek gives {status}");
        ulong found = status == Errno.Ok ? body.U64() : file.Attributes.SizeBytes;
        return status == Errno.Ok && body.U8() == 0 ? Seek(file, found, target) : found;
    }

    private WireReader Require(FileOp op, Arguments arguments) => Call(op, arguments, out WireReader body) switch
    {
        Errno.Ok => body,
        var status => throw new SimulationException($"{op} gives {status}"),
    };

    /// <param name="body">Valid until the next call.</param>
    private Errno Call(FileOp op, Arguments arguments, out WireReader body)
    {
        var writer = new WireWriter(_operation);
        s_root.Write(ref writer, op);
        arguments(ref writer);
        int length = service.Execute(context() with { ReadOnly = true, ResultPages = null, Parts = null },
            _operation.AsSpan(0, writer.Length), _result);
        body = new WireReader(_result.AsSpan(0, length));
        return (Errno)body.I32();
    }
}

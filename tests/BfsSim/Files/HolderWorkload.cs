using System.Text;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsSim.Nodes;

/// <summary>
/// One client that works in a directory of its own under a partial delegation, and strays into the others'. It has no
/// lease, so it returns recalled inodes at random or never, and writes back on inodes that it has lost.
/// </summary>
/// <param name="common">Supplies the other operations, and knows the files of all clients.</param>
/// <param name="homes">The directories of all clients.</param>
internal sealed class HolderWorkload(SimRandom random, FileWorkload common, List<FileHandle> homes) : IWorkload
{
    /// <summary>For <c>DriveService.HolderBlocks</c>: a drive of 1 MB then has space for several holders.</summary>
    public const int HolderBlocks = 16;

    private const int Names = 4;
    private const uint Everybody = 0x1ff;
    private static readonly Credentials s_root = new(0, 0, []);

    private readonly List<FileHandle> _held = [];
    private readonly Queue<FileHandle> _reserved = [];
    private readonly Queue<byte[]> _retries = [];
    private readonly bool _answersRecalls = random.PerMille(700);
    private bool _isMounted;
    private bool _isGranted;
    private bool _mustReturn;
    private FileHandle _home;
    private long _grantedNanos;
    private long _lastNanos;
    private ulong _sent;

    // One operation on the delegation is in flight at a time. These are its bytes and what it lists or creates.
    private byte[]? _step;
    private List<FileHandle> _listed = [];
    private FileHandle _created;
    private uint _changes;

    private delegate void Arguments(ref WireWriter writer);

    public int Remaining { get; set; }

    /// <summary>The client's process has restarted.</summary>
    public void Restart()
    {
        (_isMounted, _isGranted, _step) = (false, false, null);
        _reserved.Clear();
        _retries.Clear();
    }

    public (byte[] Operation, bool ReadOnly) Next()
    {
        if (_retries.TryDequeue(out byte[]? retry))
        {
            return (retry, false);
        }
        if (_step is null && (!_isGranted || random.PerMille(700)))
        {
            _step = NextStep();
            return (_step, false);
        }
        return homes.Count > 0 && random.PerMille(600) ? Stray() : common.Next();
    }

    public void Completed(byte[] operation, ReadOnlySpan<byte> result)
    {
        var body = new WireReader(result);
        var status = (Errno)body.I32();
        if (status == Errno.EDELEGATED && (operation == _step || random.PerMille(800)))
        {
            Retry(operation);
        }
        else if (operation == _step)
        {
            _step = null;
            EndStep(operation, status, body);
        }
        common.Completed(operation, result);
    }

    private static byte[] Encode(FileOp op, Arguments arguments)
    {
        byte[] buffer = new byte[1024];
        var writer = new WireWriter(buffer);
        s_root.Write(ref writer, op);
        arguments(ref writer);
        return buffer[..writer.Length];
    }

    /// <summary>The whole drive takes a Recall. A few are those of earlier releases, which recall everything.</summary>
    private void Retry(byte[] operation)
    {
        if (random.PerMille(200) && _retries.Count == 0)
        {
            byte[] recall = s_root.Encode(FileOp.Recall);
            _retries.Enqueue(random.PerMille(30) ? recall : [.. recall, DelegationWire.Selective]);
        }
        _retries.Enqueue(operation);
    }

    private byte[] NextStep()
    {
        if (!_isMounted)
        {
            return Encode(FileOp.ReclaimOrphans, (ref WireWriter w) => w.U16(FileLimits.Rules));
        }
        if (_mustReturn || (_isGranted && _answersRecalls && random.PerMille(200)))
        {
            return [.. s_root.Encode(FileOp.Return), _mustReturn ? (byte)0 : DelegationWire.Selective];
        }
        if (_home == default || random.PerMille(30))
        {
            return Encode(FileOp.Mkdir, (ref WireWriter w) =>
            {
                w.Handle(FileHandle.Root);
                w.Name(Encoding.ASCII.GetBytes($"home{random.Below(1000)}"));
                w.U32(Everybody);
            });
        }
        return _isGranted && _held.Contains(_home) && random.PerMille(800) ? Changes() : Request();
    }

    private byte[] Request()
    {
        if (!_isGranted)
        {
            _held.Clear();
            (_sent, _lastNanos) = (0, 0);
        }
        _listed = [.. new[] { _home, common.Any(), common.Any() }.Except(_held).Where(f => f != FileHandle.Root)];
        return DelegationGrant.Request(s_root, _reserved.Count == 0 ? 3 : 0,
            _isGranted ? DelegationRequest.Extend : DelegationRequest.Begin, _listed);
    }

    private byte[] Changes()
    {
        _created = random.PerMille(400) && _reserved.TryDequeue(out FileHandle reserved) ? reserved : default;
        byte[][] changes = _created != default ? [Create(), Write(_created)]
            : [random.Choose(Write(AnyHeld()), Write(AnyHeld()), Unlink(), Rename(_home, _home))];
        _changes = (uint)changes.Length;
        return Encode(FileOp.Changes, (ref WireWriter w) =>
        {
            w.U64(_sent);
            foreach (byte[] change in changes)
            {
                w.I64(++_lastNanos);
                w.Handle(change == changes[0] ? _created : default);
                w.U32((uint)change.Length);
                w.Bytes(change);
            }
        });
    }

    private void EndStep(byte[] operation, Errno status, WireReader body)
    {
        switch ((FileOp)BitConverter.ToUInt16(operation))
        {
            case FileOp.ReclaimOrphans:
                _isMounted = true;
                break;
            case FileOp.Mkdir when status == Errno.Ok:
                homes.Add(_home = body.Attributes().Handle);
                break;
            case FileOp.Delegate when status == Errno.Ok:
                Accept(DelegationGrant.Read(body, _listed.Count));
                break;
            case FileOp.Delegate:
                _isGranted = false;
                break;
            case FileOp.Return:
                (_isGranted, _mustReturn) = (body.U8() != 0, false);
                while (body.Remaining > 0)
                {
                    _held.Remove(body.Handle());
                }
                break;
            case FileOp.Changes when status == Errno.EAGAIN:
                _step = [.. operation];
                BitConverter.TryWriteBytes(_step.AsSpan(s_root.EncodedBytes), FileLimits.Late + (ulong)_grantedNanos);
                _retries.Enqueue(_step);
                break;
            case FileOp.Changes when status == Errno.Ok:
                _sent += _changes;
                body.U64();
                if (_created != default && body.I32() == 0)
                {
                    _held.Add(_created);
                    common.Remember(_created);
                }
                break;
        }
    }

    private void Accept(DelegationGrant grant)
    {
        (_isGranted, _mustReturn) = (true, grant.RecallPart is null);
        (_grantedNanos, _lastNanos) = (grant.TimeNanos, Math.Max(_lastNanos, grant.TimeNanos));
        _held.AddRange(_listed.Where((_, i) => i < grant.Granted.Length && grant.Granted[i] != 0));
        grant.Reserved.ForEach(_reserved.Enqueue);
        // Its directory may be contended, or undone by a power failure.
        if (!_held.Contains(_home) && !random.PerMille(400))
        {
            _home = default;
        }
    }

    private (byte[], bool) Stray()
    {
        FileHandle theirs = homes[^(1 + random.Below(Math.Min(homes.Count, 3)))];
        return random.Below(5) switch
        {
            0 => (Rename(_home, theirs), false),
            1 => (Rename(theirs, _home), false),
            2 => (Link(common.Any(), random.Choose(_home, theirs)), false),
            3 => (Write(common.Any()), false),
            _ => (List(theirs), true),
        };
    }

    private FileHandle AnyHeld() => _held[random.Below(_held.Count)];

    private void Name(ref WireWriter writer, FileHandle directory)
    {
        writer.Handle(directory);
        writer.Name([(byte)('a' + random.Below(Names))]);
    }

    private byte[] Create() => Encode(FileOp.Create, (ref WireWriter w) =>
    {
        Name(ref w, _home);
        w.U32(Everybody);
        w.U8(1);
    });

    private byte[] Write(FileHandle file) => Encode(FileOp.Write, (ref WireWriter w) =>
    {
        w.Handle(file);
        w.U64((ulong)random.Choose(0, 0, 5000));
        w.U8(0);
        w.U64(random.NextUInt64());
    });

    private byte[] Unlink() => Encode(FileOp.Unlink, (ref WireWriter w) =>
    {
        Name(ref w, _home);
        w.U16(0);
        if (_changes % 2 == 1)
        {
            // The expected file.
            w.Handle(_created);
        }
    });

    private byte[] Rename(FileHandle from, FileHandle to) => Encode(FileOp.Rename, (ref WireWriter w) =>
    {
        Name(ref w, from);
        Name(ref w, to);
        w.U32(0);
        w.U16(0);
    });

    private byte[] Link(FileHandle file, FileHandle to) => Encode(FileOp.Link, (ref WireWriter w) =>
    {
        w.Handle(file);
        Name(ref w, to);
    });

    private static byte[] List(FileHandle directory) => Encode(FileOp.Readdir, (ref WireWriter w) =>
    {
        w.Handle(directory);
        w.U64(0);
        w.U32(4096);
    });
}

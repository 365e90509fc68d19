using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsCore;
using BfsDrive.Protocol;
using BfsSim;
using BfsSim.Nodes;
using BfsSim.Services;

namespace BfsTests.Snfsd;

/// <summary>
/// Draws the log that <see cref="PinnedExecutionTests"/> store for a version: episodes of random operations,
/// delegations, locks, snapshots and encryption. It may change freely, because the tests replay what it once drew.
/// </summary>
internal sealed class PinnedWorkload : IDisposable
{
    private const long Second = 1_000_000_000;
    private const int Drives = 6, Episodes = 50;

    private readonly SimRandom _random;
    private readonly SteppedDrive _drive;
    private readonly int _version;
    private readonly TestVolume _calls = new(1 << 20, clientCount: SteppedDrive.ClientCount);
    private readonly List<ExecutionStep> _steps = [];
    private RandomOperations _operations = null!;
    private SnapshotWorkload _snapshots = null!;
    private long _nowNanos = 1_700_000_000 * Second;
    private long _spaceLimit = -1;

    private PinnedWorkload(int version)
    {
        _version = version;
        _random = new SimRandom((ulong)version);
        _drive = new SteppedDrive(version);
    }

    public static List<ExecutionStep> Draw(int version)
    {
        using var workload = new PinnedWorkload(version);
        for (int i = 0; i < Drives; i++)
        {
            workload.UseNewDrive();
        }
        return workload._steps;
    }

    public void Dispose()
    {
        _drive.Dispose();
        _calls.Dispose();
    }

    private void UseNewDrive()
    {
        _operations = new RandomOperations(_random, _calls, hasChunks: true);
        _snapshots = new SnapshotWorkload(_random);
        Step(StepKind.Format, []);
        As(0).ReclaimOrphans();
        Unblock();
        As(0).Mkdir(FileHandle.Root, "top", 0x1ff);
        Action[] episodes =
        [
            Mix, Mix, Mix, () => Delegate(isPartial: false), () => Delegate(isPartial: true), ContendForLocks,
            UseSnapshots, FillDisks, EndSession,
        ];
        for (int i = 0; i < Episodes; i++)
        {
            _random.Choose(episodes)();
            Unblock();
            DoBackgroundWork(_random.Choose(0, 3, 200));
        }
        Encrypt();
        Step(StepKind.Grow, []);
        Mix();
    }

    private static FileHandle HandleIn(Reply reply, int at = 0) =>
        reply.Status == Errno.Ok ? reply.Attributes(at).Handle : default;

    /// <summary>Removes what would make the next episode fail from its start.</summary>
    private void Unblock()
    {
        for (int client = 0; client < SteppedDrive.ConfinedClient; client++)
        {
            As(client).Return();
        }
        As(0).SetAttr(FileHandle.Root, SetAttrMask.Mode, 0x1ff);
        As(0).SetQuota(FileHandle.Root, user: null, 0, 0);
    }

    private TestVolume As(int client)
    {
        _calls.Client = client;
        _calls.Uid = _calls.Gid = client == SteppedDrive.LimitedClient ? 1000u : 0;
        _calls.Groups = [];
        _calls.Instead = Send;
        return _calls;
    }

    private byte[] Step(StepKind kind, byte[] operation)
    {
        _nowNanos += _random.Choose(1, 100_000, 20_000_000);
        var step = new ExecutionStep(kind, (byte)_calls.Client, _nowNanos, _spaceLimit, operation);
        byte[] result = _drive.Execute(step);
        _steps.Add(step with { Check = SteppedDrive.CheckOf(result) });
        return result;
    }

    private byte[] ResultOf(byte[] operation) => Step(
        _drive.Service.IsReadOnly(operation) && _random.PerMille(500) ? StepKind.Unordered : StepKind.Ordered,
        operation);

    private Reply Send(byte[] operation)
    {
        byte[] result = ResultOf(operation);
        var reply = new Reply((Errno)BitConverter.ToInt32(result), result[sizeof(int)..]);
        _snapshots.Learn(operation, result);
        if (reply.Status == Errno.Ok)
        {
            _operations.Learn((FileOp)BitConverter.ToUInt16(operation), operation, reply);
        }
        _calls.Instead = Send;
        return reply;
    }

    private void DoBackgroundWork(int steps)
    {
        for (; steps > 0 && _drive.HasBackgroundWork(_nowNanos + 1); steps--)
        {
            _nowNanos += Second / 10;
            Step(_random.Choose(StepKind.Background, StepKind.LargeStep), []);
        }
    }

    private void Mix()
    {
        for (int i = 0; i < 25; i++)
        {
            int client = _random.Choose(0, 0, 0, 1, 1, 2, 2, _version >= 9 ? SteppedDrive.ConfinedClient : 0);
            As(client).Groups = _random.Choose<uint[]>([], [], [50], [FileLimits.CapableGroup]);
            if (_random.PerMille(200))
            {
                CallRarely(_random.Choose(_operations.AnyFile(), _operations.AnyFile(), _operations.AnyDirectory()));
                continue;
            }
            byte[] operation = _operations.Next(anyInode: true);
            if (Send(operation).Status == Errno.Ok && operation[0] == (byte)FileOp.Delegate)
            {
                _calls.Return();
            }
        }
    }

    /// <summary>The operations that <see cref="RandomOperations"/> lacks or seldom gets to succeed.</summary>
    private void CallRarely(FileHandle file)
    {
        void On(FileOp op, params byte[] arguments) => _calls.Call(op, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.Bytes(arguments);
        });
        switch (_random.Below(7))
        {
            case 0:
                On(_random.Choose(FileOp.GetAttr, FileOp.Statfs, FileOp.Fsync, FileOp.GetLocks));
                _calls.Access(file, (uint)_random.Below(8));
                _calls.Open(file, 5000);
                break;
            case 1:
                _calls.SetExtended(file, "user.a", [1, 2, 3]);
                On(FileOp.GetExtended, [6, 0, .. "user.a"u8]);
                On(FileOp.ListExtended);
                break;
            case 2:
                _calls.Protect(file, _random.Choose(AttributeFlags.IsImmutable, AttributeFlags.IsAppendOnly));
                _calls.Write(file, 0, [1]);
                _calls.Protect(file, AttributeFlags.None);
                break;
            case 3:
                On(FileOp.GetQuotas, [.. new byte[sizeof(ulong)], 10, 0]);
                break;
            case 4:
                _calls.Symlink(FileHandle.Root, "link", "target");
                _calls.Readlink(HandleIn(_calls.Lookup(FileHandle.Root, "link")));
                _calls.Unlink(FileHandle.Root, "link");
                break;
            case 5:
                _calls.Mkdir(file, "empty");
                _calls.Rmdir(file, "empty");
                break;
            default:
                _calls.ReleaseOrphan(HandleIn(_calls.CreateUnnamed(FileHandle.Root)));
                break;
        }
    }

    private FileHandle CommonFile()
    {
        FileHandle file = HandleIn(As(0).Create(FileHandle.Root, $"common{_random.Below(3)}", 0x1b6), at: 1);
        _operations.Prefer(file, isDirectory: false);
        return file;
    }

    /// <summary>A holder writes back and is recalled. It returns in time, or its changes come late.</summary>
    private void Delegate(bool isPartial)
    {
        int holder = _random.Choose(0, 0, SteppedDrive.LimitedClient);
        _nowNanos += 700 * Second;
        FileHandle file = CommonFile();
        As(0).SetQuota(FileHandle.Root, 1000, 20 << 20, 500);
        DoBackgroundWork(200);
        _nowNanos += 3 * Second;
        if (isPartial)
        {
            As(2).KeepOpen(file);
        }
        As(holder);
        List<FileHandle> listed = [FileHandle.Root, file, _operations.AnyFile(), _operations.AnyDirectory()];
        Reply reply = Send(DelegationGrant.Request(new Credentials(_calls.Uid, _calls.Gid, []), reserve: 4,
            isPartial ? DelegationRequest.Begin : DelegationRequest.WholeDrive, listed));
        if (reply.Status != Errno.Ok)
        {
            return;
        }
        DelegationGrant grant = DelegationGrant.Read(new WireReader(reply.Body), listed.Count);
        _calls.Call(FileOp.ShareQuota, (ref WireWriter w) => w.U64(1000));
        var reserved = new Queue<FileHandle>(grant.Reserved);
        ulong turn = SendChanges(0, file, reserved);
        As(2).Write(file, 0, [2]);
        _ = _random.PerMille(500) ? As(2).Recall() : As(2).RecallDrive();
        As(holder);
        SendChanges(turn, file, reserved);
        if (_random.PerMille(300))
        {
            As(holder).ReturnRecalled();
        }
        else
        {
            As(2).CreateSnapshot($"silent{_random.Below(100)}");
            _nowNanos += 6 * Second;
            DoBackgroundWork(3);
            As(2).Write(file, 0, [2]);
            As(2).Recall();
            As(2).Write(file, 0, [2]);
            As(2).Create(FileHandle.Root, $"made{_random.Below(3)}");
            Mix();
            As(holder);
            SendChanges(turn, file, reserved);
            SendChanges(FileLimits.Late + (ulong)grant.TimeNanos, file, reserved);
            for (int i = 0; i < 6; i++)
            {
                Send(_operations.OfHolder(FileLimits.Late + (ulong)grant.TimeNanos));
            }
        }
        As(holder).Return();
    }

    /// <returns>The next turn.</returns>
    private ulong SendChanges(ulong turn, FileHandle file, Queue<FileHandle> reserved)
    {
        Change Of(Action call, FileHandle made = default) => new(_nowNanos, made, _calls.Encode(call));
        reserved.TryDequeue(out FileHandle made);
        string name = $"made{_random.Below(3)}";
        Change[] changes =
        [
            Of(() => _calls.Create(FileHandle.Root, name, 0x1b6), made),
            Of(() => _calls.Write(made, 0, [3, 3])),
            Of(() => _calls.SetExtended(made, "user.b", [4])),
            Of(() => _calls.Write(file, 1, [5])),
            Of(() => _calls.SetAttr(file, SetAttrMask.Size, size: 9000)),
            _random.PerMille(500) ? Of(() => _calls.Unlink(FileHandle.Root, name))
                : Of(() => _calls.Rename(FileHandle.Root, name, FileHandle.Root, $"common{_random.Below(3)}")),
        ];
        byte[] operation = TestVolume.ChangesOperation(changes);
        BitConverter.TryWriteBytes(operation.AsSpan(4), _calls.Uid);
        BitConverter.TryWriteBytes(operation.AsSpan(12), turn);
        return Send(operation).Status == Errno.Ok ? turn + (ulong)changes.Length : turn;
    }

    /// <summary>A lock expires or not, and its holder then writes with its token.</summary>
    private void ContendForLocks()
    {
        FileHandle file = CommonFile();
        var token = new LockFence(Serial: 1, CtimeNanos: 0);
        As(0).Call(FileOp.SetLocks, (ref WireWriter w) =>
        {
            w.Handle(file);
            w.Bytes([1, 0, (byte)LockKind.Exclusive, 0, .. new byte[2 * sizeof(ulong)]]);
            w.U32(token.Serial);
            default(LockFence).Write(ref w);
        });
        for (int i = _random.Choose(1, 12); i > 0; i--)
        {
            As(2).Call(FileOp.GetLocks, (ref WireWriter w) => w.Handle(file));
            As(2).LockBytes(file, 2);
            _nowNanos += 4 * Second;
            DoBackgroundWork(1);
        }
        As(0).Call(FileOp.Fenced, (ref WireWriter w) =>
        {
            token.Write(ref w);
            w.U16((ushort)FileOp.Write);
            w.Handle(file);
            w.Bytes([.. new byte[sizeof(ulong) + 1], 6]);
        });
        As(_random.Choose(0, 2)).LockBytes(file, 0);
    }

    private void UseSnapshots()
    {
        As(0);
        Send(SnapshotWorkload.List());
        Send(_random.PerMille(500) ? _snapshots.Create() : _snapshots.Restore());
        DoBackgroundWork(_random.Choose(2, 200));
        for (int i = 0; i < 5; i++)
        {
            Send(_snapshots.InSnapshot(_operations.Next(anyInode: true)));
        }
        Step(StepKind.Background, (_random.PerMille(800) ? _snapshots.Deletion() : _snapshots.Schedule(0)).Encode());
    }

    private void FillDisks()
    {
        _spaceLimit = _drive.Service.SpaceUsed!.Value + _random.Choose(0, 100_000, 2 << 20);
        Mix();
        _spaceLimit = -1;
    }

    private void EndSession()
    {
        int client = _random.Choose(1, 2);
        As(client).LockBytes(HandleIn(_calls.CreateUnnamed(FileHandle.Root)), 1);
        switch (_random.Below(_version >= 9 ? 3 : 1))
        {
            case 0:
                Step(StepKind.Revoke, []);
                DoBackgroundWork(20);
                Step(StepKind.Forget, []);
                break;
            case 1:
                Step(StepKind.Background, new EvictCommand(new ClientId(Limits.FirstClientId + client)).Encode());
                As(client).GetAttr(FileHandle.Root);
                break;
            default:
                Step(StepKind.Background, new SealCommand(true).Encode());
                Mix();
                Step(StepKind.Background, new SealCommand(false).Encode());
                break;
        }
        As(client).ReclaimOrphans();
    }

    private void Encrypt()
    {
        As(0);
        var plain = new FileWorkload(SimOptions.Draw(_random), _random);
        var workload = new EncryptedWorkload(new SharedKeys(_random), plain, _random, _ => { });
        // Ciphertext does not compress.
        for (int i = 0; i < 16; i++)
        {
            WorkStep? step = workload.Next();
            while (step is not null)
            {
                step = step.Then(ResultOf(step.Operation));
            }
        }
    }
}

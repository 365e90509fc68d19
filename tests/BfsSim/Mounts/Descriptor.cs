using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.Rpc;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;
using BfsSim.Mounts.Checks;
using BfsSim.Mounts.Kernel;

namespace BfsSim.Mounts;

/// <summary>
/// An open file of a process, with a shared map of it. Files consist of records, each filled with the value of the
/// write that made it. Every call is recorded in the file's history, and its result checked.
/// </summary>
internal sealed class Descriptor(UserProcess process, KernelFile file, Opening opening)
{
    /// <summary>The fewest that a mount stores as a chunk.</summary>
    private const int MinChunkPages = 16;

    private readonly FileCalls _calls = process.Mount.Kernel.Files;
    private readonly MountScenario _scenario = process.Tree.Scenario;

    /// <summary>From the last fstat: the program touches its map only that far.</summary>
    private long _mappedBytes;

    public Opening Opening => opening;

    public FileHistory File => opening.File;

    public bool IsWritable => file.Flags.HasFlag(OpenFlags.ReadWrite);

    public bool Appends => file.Flags.HasFlag(OpenFlags.Append);

    public HeldLock? Held { get; private set; }

    private KernelThread Thread => process.Thread;

    public async Task ReadAsync(int first, int last, bool isSendfile)
    {
        int count = (int)(OffsetOf(last) - OffsetOf(first)) + _scenario.RecordBytes;
        string call = isSendfile ? "sendfile" : "read";
        (Outcome<byte[]> data, long began) = await CallAsync(call, $"{first}-{last}",
            () => _calls.ReadAsync(Thread, file, OffsetOf(first), count, isSendfile));
        for (int record = first; record <= last && !data.Failed; record++)
        {
            CheckRecord(new FileRead(opening, Held, began, call, TrustsPages: isSendfile), record, data.Value,
                OffsetOf(record) - OffsetOf(first));
        }
    }

    public async Task ReadAppendedAsync()
    {
        (Outcome<byte[]> data, long began) =
            await CallAsync("read", "all", () => _calls.ReadAsync(Thread, file, 0, FuseConstants.MaxTransferBytes));
        if (!data.Failed)
        {
            File.CheckAppended(new FileRead(opening, null, began, "read"), AppendsIn(data.Value));
        }
    }

    /// <summary>Reads this descriptor's file, which is a conflict file of the one that it is said to be.</summary>
    public async Task CheckConflictFileAsync(ConflictFile copy)
    {
        bool isLog = File.Discipline == Discipline.Appends;
        int count = isLog ? FuseConstants.MaxTransferBytes : FileHistory.Records * _scenario.StrideBytes;
        Outcome<byte[]> data = await _calls.ReadAsync(Thread, file, isLog ? 0 : OffsetOf(0), count);
        SimulationException.Require(!data.Failed, $"{copy.Path} cannot be read: {data.Error}");
        if (isLog)
        {
            File.CheckConflictFile(copy, 0, AppendsIn(data.Value));
        }
        for (int record = 0; record < FileHistory.Records && !isLog; record++)
        {
            foreach (long value in ValuesOf(record, data.Value, OffsetOf(record) - OffsetOf(0)))
            {
                File.CheckConflictFile(copy, record, [value]);
            }
        }
    }

    /// <summary>Reads through the map, after an fstat only if the record lies behind the known end.</summary>
    public async Task LoadAsync(int record)
    {
        long began = process.Tree.NowMicros;
        Outcome<byte[]> data = await TouchAsync(record, async () => (await CallAsync("load", $"{record}",
            () => _calls.LoadAsync(Thread, file, OffsetOf(record), _scenario.RecordBytes))).Outcome);
        if (data.Error is Errno.Ok or FileCalls.BehindEnd)
        {
            CheckRecord(new FileRead(opening, Held, began, "a map", TrustsPages: true), record, data.Value ?? [], 0);
        }
    }

    /// <summary>Writes through the map; with write(2) if the file is too short.</summary>
    public async Task StoreAsync(int record)
    {
        long value = process.Tree.Unique();
        Outcome<bool> stored = await TouchAsync(record, () => ChangeAsync("store", record, record, value,
            () => _calls.StoreAsync(Thread, file, OffsetOf(record), RecordOf(value))));
        if (stored.Error == FileCalls.BehindEnd)
        {
            await WriteAsync(record);
        }
    }

    public Task WriteAsync(int record)
    {
        long value = process.Tree.Unique();
        return ChangeAsync("write", record, record, value,
            () => _calls.WriteAsync(Thread, file, OffsetOf(record), RecordOf(value)));
    }

    /// <summary>Writes all records in one call of whole pages.</summary>
    public Task WriteAllAsync()
    {
        const int LastRecord = FileHistory.Records - 1;
        long value = process.Tree.Unique();
        int pages = Math.Max(MinChunkPages, (LastRecord * _scenario.StrideBytes / Page.Bytes) + 1);
        byte[] data = new byte[pages * Page.Bytes];
        for (int record = 0; record <= LastRecord; record++)
        {
            RecordOf(value).CopyTo(data, record * _scenario.StrideBytes);
        }
        process.Tree.Tally.Add("large writes");
        return ChangeAsync("write", 0, LastRecord, value, () => _calls.WriteAsync(Thread, file, OffsetOf(0), data));
    }

    /// <param name="record">The first one that goes.</param>
    public Task TruncateAsync(int record) => ChangeAsync("ftruncate", record, FileHistory.Records - 1, 0,
        () => _calls.TruncateAsync(Thread, file, OffsetOf(record)));

    public async Task<Errno> StatAsync()
    {
        (Outcome<long> size, _) = await CallAsync("fstat", "", () => _calls.StatAsync(Thread, file));
        _mappedBytes = size.Value;
        return size.Error;
    }

    public async Task SyncAsync()
    {
        Errno status = await StatusAsync("fsync", "", () => _calls.SyncAsync(Thread, file));
        File.EndSync(opening, status == Errno.Ok, process.Tree.NowMicros);
    }

    public async Task CloseAsync()
    {
        Errno status = await StatusAsync("close", "", () =>
        {
            process.Descriptors.Remove(this);
            process.Descriptors.Where(d => d.File == File).Append(this).ToList().ForEach(d => d.NoteUnlocked());
            return _calls.CloseAsync(Thread, file);
        });
        File.EndSync(opening, status == Errno.Ok, process.Tree.NowMicros);
    }

    /// <summary>Locks records, with flock(2) or fcntl(2) as the file demands. It may replace a shared lock.</summary>
    public async Task<Errno> LockAsync(bool isExclusive, int first, int last, bool waits)
    {
        HeldLock wanted = new(opening, isExclusive, first, last, process.Tree.NowMicros);
        LockKind kind = isExclusive ? LockKind.Exclusive : LockKind.Shared;
        Errno status = await StatusAsync("lock", $"{kind} {first}-{last}{(waits ? ", waiting" : "")}",
            () => _calls.LockAsync(Thread, file, LockOf(kind, first, last), waits), waits ? Errno.EINTR : Errno.EAGAIN);
        if (status == Errno.Ok)
        {
            NoteUnlocked();
            File.Locks.Grant(Held = wanted, process.Tree.NowMicros);
        }
        return status;
    }

    public Task<Errno> UnlockAsync() => StatusAsync("unlock", "", () =>
    {
        NoteUnlocked();
        // flock(LOCK_UN) is a call that may wait.
        return _calls.LockAsync(Thread, file, LockOf(LockKind.None, 0, FileHistory.Records - 1),
            waits: File.Discipline == Discipline.Flock);
    });

    private void NoteUnlocked()
    {
        if (Held is not null)
        {
            File.Locks.Release(Held);
            Held = null;
        }
    }

    private FileLock LockOf(LockKind kind, int first, int last) => new(kind, File.Discipline == Discipline.Flock,
        Owner: 0, (ulong)OffsetOf(first),
        last == FileHistory.Records - 1 ? long.MaxValue : (ulong)OffsetOf(last + 1) - 1);

    private long OffsetOf(int record) => _scenario.FirstByte + ((long)record * _scenario.StrideBytes);

    private byte[] RecordOf(long value)
    {
        byte[] record = new byte[_scenario.RecordBytes];
        MemoryMarshal.Cast<byte, long>(record.AsSpan()).Fill(value);
        return record;
    }

    private List<long> AppendsIn(byte[] data) => [.. Enumerable.Range(0, data.Length / _scenario.RecordBytes)
        .Select(i => ValueAt(data, i * _scenario.RecordBytes, _scenario.RecordBytes))];

    private void CheckRecord(FileRead read, int record, byte[] data, long offset) =>
        ValuesOf(record, data, offset).ForEach(value => File.CheckRead(read, record, value));

    /// <summary>A write to an encrypted file is atomic only within a block, so each part is checked alone.</summary>
    /// <param name="offset">Of the record in the data.</param>
    private List<long> ValuesOf(int record, byte[] data, long offset)
    {
        List<long> values = [];
        for (int at = 0, bytes; at < _scenario.RecordBytes; at += bytes)
        {
            int toBorder = EncryptedBlocks.PlainBytes - (int)((OffsetOf(record) + at) % EncryptedBlocks.PlainBytes);
            bytes = _scenario.IsEncrypted ? Math.Min(toBorder, _scenario.RecordBytes - at) : _scenario.RecordBytes;
            values.Add(ValueAt(data, offset + at, bytes));
        }
        return [.. values.Distinct()];
    }

    private long ValueAt(byte[] data, long offset, int bytes)
    {
        ReadOnlySpan<byte> record = data.AsSpan((int)Math.Min(offset, data.Length));
        ReadOnlySpan<long> words = MemoryMarshal.Cast<byte, long>(record[..Math.Min(record.Length, bytes)]);
        SimulationException.Require(record.IsEmpty || (record.Length >= bytes && !words.ContainsAnyExcept(words[0])),
            $"a record is torn: {process}, {File}");
        return record.IsEmpty ? 0 : words[0];
    }

    private async Task<Outcome<T>> TouchAsync<T>(int record, Func<Task<Outcome<T>>> access)
    {
        Outcome<T> outcome = OffsetOf(record) < _mappedBytes ? await access() : FileCalls.BehindEnd;
        if (outcome.Error != FileCalls.BehindEnd)
        {
            return outcome;
        }
        if (await StatAsync() is not Errno.Ok and var error)
        {
            return error;
        }
        return OffsetOf(record) < _mappedBytes ? await access() : FileCalls.BehindEnd;
    }

    private async Task<Outcome<bool>> ChangeAsync(string name, int first, int last, long value, Func<Task<Errno>> call)
    {
        List<FileWrite> writes = [];
        Errno status = await StatusAsync(name, $"{first}, value {value}", () =>
        {
            writes.AddRange(Enumerable.Range(first, last - first + 1)
                .Select(record => File.BeginWrite(opening, record, value, Held, process.Tree.NowMicros)));
            return call();
        });
        writes.ForEach(write => write.EndedMicros = status == Errno.Ok ? process.Tree.NowMicros : long.MaxValue);
        if (name == "store")
        {
            writes.ForEach(File.NoteStore);
        }
        if (file.WasWriteOvertaken)
        {
            file.WasWriteOvertaken = false;
            writes.ForEach(File.NoteOvertaken);
        }
        return status;
    }

    private async Task<Errno> StatusAsync(string name, string arguments, Func<Task<Errno>> call,
        Errno expected = Errno.Ok) =>
        (await CallAsync<bool>(name, arguments, async () => await call(), expected)).Outcome.Error;

    /// <param name="expected">An error that the call may always give.</param>
    private async Task<(Outcome<T> Outcome, long BeganMicros)> CallAsync<T>(string name, string arguments,
        Func<Task<Outcome<T>>> call, Errno expected = Errno.Ok)
    {
        long began = 0;
        Outcome<T> outcome = await process.CallAsync(name, $"{File} {arguments}", now =>
        {
            began = now;
            return call();
        });
        SimulationException.Require(outcome.Error switch
        {
            Errno.Ok or FileCalls.BehindEnd => true,
            Errno.EIO or Errno.ESTALE => opening.MayFail,
            Errno.EINTR => Thread.IsKilled || (expected == Errno.EINTR && Thread.HasSignal),
            var other => other == expected,
        }, $"{name} gives {outcome.Error} on an open file: {process}, {File}");
        if (!outcome.Failed && name is "fstat" or "read" or "lock")
        {
            File.NoteRevalidated(opening.Mount, began, process.Tree.NowMicros);
        }
        process.Tree.Tally.Add($"calls that gave {outcome.Error}", outcome.Failed ? 1 : 0);
        return (outcome, began);
    }
}

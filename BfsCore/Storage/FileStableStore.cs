using System.Buffers.Binary;
using System.Security.Cryptography;
using BfsCore.Storage;

namespace BfsCore.Hosting;

/// <summary>
/// The facts that must survive even the loss of the log, in a file with two copies that are updated in place. One copy
/// is durable at all times, so a power failure can tear only the other. The space is preallocated, so a full disk
/// prevents neither key changes nor view changes.
///
/// Counters are synced in the background; otherwise a peer could slow the replica by changing keys often. A power
/// failure before the sync is equivalent to the loss of that NEW-KEY message.
///
/// Each copy: 0 generation u64; 8 view i64; 16 principal i32 and counter u64 for each principal; zeros; at its end the
/// SHA-256 of all that precedes.
/// </summary>
public sealed class FileStableStore : IStableStore
{
    private const int HeaderBytes = 16;
    private const int EntryBytes = 12;

    /// <summary>The engine stores its key for receipts as two more counters.</summary>
    private const int OwnEntries = 2;

    /// <summary>The copies share no disk block.</summary>
    private const int Alignment = 4096;

    private readonly Lock _lock = new();
    private readonly IStorageSystem _system;
    private readonly string _path;
    private readonly byte[] _copy;
    private SortedDictionary<int, ulong> _counters = [];
    private ulong _generation;
    private View _view;

    /// <summary>The copy that was written last, and the copy that is known to be durable.</summary>
    private int _last;
    private int _durable;
    private bool _syncing;
    private Exception? _failure;

    /// <param name="path">Created if missing.</param>
    /// <param name="principals">The number of principals to reserve space for.</param>
    /// <exception cref="ClusterFileException">The file is damaged.</exception>
    /// <exception cref="IOException">It cannot be read or created.</exception>
    public FileStableStore(string path, int principals)
        : this(SystemStorage.Instance, path, principals)
    {
    }

    internal FileStableStore(IStorageSystem system, string path, int principals)
    {
        (_system, _path) = (system, path);
        int needed = HeaderBytes + ((principals + OwnEntries) * EntryBytes) + Digest.SizeBytes;
        _copy = new byte[(needed + Alignment - 1) / Alignment * Alignment];
        byte[] found = system.Exists(path) ? ReadAll() : [];
        if (found.Length > 0)
        {
            Load(found);
        }
        if (found.Length != 2 * _copy.Length)
        {
            Write();
            DurableFile.Replace(system, path, [.. _copy, .. _copy], secret: true);
        }
        else
        {
            // The previous process may have crashed before syncing, or its sync failed and left the pages marked clean.
            using (IStorageFile file = Open())
            {
                file.Write(0, found);
            }
            Sync();
        }
        system.PrepareForOverwriting(path);
    }

    public ulong LoadCounter(int principal) => _counters.GetValueOrDefault(principal);

    /// <summary>The counter survives a process crash at once, and a power failure after a background sync.</summary>
    /// <exception cref="IOException">This write failed, or an earlier sync did.</exception>
    public void SaveCounter(int principal, ulong counter)
    {
        lock (_lock)
        {
            _counters[principal] = counter;
            Save();
            if (!_syncing)
            {
                _syncing = true;
                _system.Start(SyncAll);
            }
        }
    }

    public View LoadView() => _view;

    /// <exception cref="IOException">The write or the sync failed.</exception>
    public void SaveView(View view)
    {
        lock (_lock)
        {
            _view = view;
            Save();
            Sync();
            _durable = _last;
        }
    }

    /// <summary>The principals that have a counter in the content of such a file; none if it is damaged.</summary>
    internal static IEnumerable<int> PrincipalsIn(ReadOnlySpan<byte> found) =>
        NewestIntact(found) is { } index ? CountersIn(CopyIn(found, index)).Keys : [];

    /// <summary>Overwrites the copy that is not the durable one.</summary>
    private void Save()
    {
        if (_failure is { } failure)
        {
            throw new IOException($"{_path} could not be brought to the disk: {failure.Message}", failure);
        }
        Write();
        _last = 1 - _durable;
        using IStorageFile file = Open();
        file.Write(_last * _copy.Length, _copy);
    }

    private void Sync()
    {
        using IStorageFile file = Open();
        file.Sync();
    }

    private IStorageFile Open() => _system.Open(_path, OpenMode.Update);

    /// <summary>An unreadable block stays zero, so that its copy counts as damaged.</summary>
    private byte[] ReadAll()
    {
        using IStorageFile file = _system.Open(_path, OpenMode.Read);
        var content = new byte[file.Length];
        for (int at = 0; at < content.Length; at += Alignment)
        {
            Span<byte> block = content.AsSpan(at, Math.Min(Alignment, content.Length - at));
            try
            {
                file.ReadExactly(at, block);
            }
            catch (IOException)
            {
                block.Clear();
            }
        }
        return content;
    }

    /// <summary>Syncs until no change is left unsynced.</summary>
    private void SyncAll()
    {
        try
        {
            for (ulong synced = 0; ;)
            {
                lock (_lock)
                {
                    if (synced == _generation)
                    {
                        (_durable, _syncing) = (_last, false);
                        return;
                    }
                    synced = _generation;
                }
                Sync();
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            lock (_lock)
            {
                (_failure, _syncing) = (e, false);
            }
        }
    }

    private void Write()
    {
        _generation++;
        Array.Clear(_copy);
        BinaryPrimitives.WriteUInt64LittleEndian(_copy, _generation);
        BinaryPrimitives.WriteInt64LittleEndian(_copy.AsSpan(8), _view.Value);
        int at = HeaderBytes;
        foreach ((int principal, ulong counter) in _counters)
        {
            BinaryPrimitives.WriteInt32LittleEndian(_copy.AsSpan(at), principal);
            BinaryPrimitives.WriteUInt64LittleEndian(_copy.AsSpan(at + 4), counter);
            at += EntryBytes;
        }
        SHA256.HashData(_copy.AsSpan(0, _copy.Length - Digest.SizeBytes),
            _copy.AsSpan(_copy.Length - Digest.SizeBytes));
    }

    /// <summary>Loads the newer of the intact copies.</summary>
    private void Load(ReadOnlySpan<byte> found)
    {
        _durable = NewestIntact(found) ?? throw new ClusterFileException(
            $"{_path}: what this replica must not forget, its view and the keys that it accepted, is damaged: delete "
            + "the directory of this replica, it then fetches its state from the others and rejoins");
        ReadOnlySpan<byte> copy = CopyIn(found, _durable);
        _generation = Generation(copy);
        _view = new View(BinaryPrimitives.ReadInt64LittleEndian(copy[8..]));
        _counters = CountersIn(copy);
    }

    private static ReadOnlySpan<byte> CopyIn(ReadOnlySpan<byte> found, int index) =>
        index == 0 ? found[..(found.Length / 2)] : found[(found.Length / 2)..];

    /// <returns>The index of the newest intact copy; null if both are damaged.</returns>
    private static int? NewestIntact(ReadOnlySpan<byte> found)
    {
        ReadOnlySpan<byte> first = CopyIn(found, 0), second = CopyIn(found, 1);
        if (!IsIntact(second))
        {
            return IsIntact(first) ? 0 : null;
        }
        return IsIntact(first) && Generation(first) > Generation(second) ? 0 : 1;
    }

    private static SortedDictionary<int, ulong> CountersIn(ReadOnlySpan<byte> copy)
    {
        SortedDictionary<int, ulong> counters = [];
        for (int at = HeaderBytes; at + EntryBytes <= copy.Length - Digest.SizeBytes; at += EntryBytes)
        {
            ulong counter = BinaryPrimitives.ReadUInt64LittleEndian(copy[(at + 4)..]);
            if (counter > 0)
            {
                counters[BinaryPrimitives.ReadInt32LittleEndian(copy[at..])] = counter;
            }
        }
        return counters;
    }

    private static bool IsIntact(ReadOnlySpan<byte> copy) => copy.Length > HeaderBytes + Digest.SizeBytes
        && SHA256.HashData(copy[..^Digest.SizeBytes]).AsSpan().SequenceEqual(copy[^Digest.SizeBytes..]);

    private static ulong Generation(ReadOnlySpan<byte> copy) => BinaryPrimitives.ReadUInt64LittleEndian(copy);
}

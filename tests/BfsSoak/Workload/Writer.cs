using System.Diagnostics;
using BfsSoak.Checking;

namespace BfsSoak.Workload;

/// <summary>Writes one file after another in its mount's directory, a few times a second, and records it.</summary>
internal sealed class Writer(Worker worker, History history, string mount, string mountPoint, FileKind kind,
    Random random)
{
    /// <summary>Older files are removed, except one in so many, which stays to the end.</summary>
    private const int KeptFiles = 20;

    /// <summary>Of the large files only the first and the last few stay.</summary>
    private const int KeptLargeFiles = 2;

    private const int ChunkBlocks = (1 << 20) / Blocks.Size;
    private const int LargeBlocks = (4 * ChunkBlocks) + 300;
    private const int OverwrittenBlocks = 48;
    private const int ReplacedBlocks = 10;

    /// <summary>In blocks. The longer ones become bulk requests, even under a delegation.</summary>
    private static readonly int[] s_largeWrites = [100, 100, 600, 1300];

    private readonly string _actor = ActorOf(mount, kind);
    private readonly string _directory = Path.Combine(mountPoint, mount);
    private int _number;
    private int _version;

    private string Name => NameOf(_number);

    private string FullPath => Path.Combine(mountPoint, Name);

    public static string ActorOf(string mount, FileKind kind) => $"{mount}/{kind.ToString().ToLowerInvariant()}";

    public void Run()
    {
        while (!worker.Finishing)
        {
            if (worker.Rests)
            {
                Thread.Sleep(100);
                continue;
            }
            try
            {
                Posix.EnsureDirectory(_directory);
                RemoveOldFile();
                int writes = random.Next(2, 16);
                if (kind == FileKind.Replace)
                {
                    Repeat(writes, Replace);
                }
                else if (kind == FileKind.Large)
                {
                    Repeat(writes, ChangeLarge);
                }
                else
                {
                    WriteInPlace(writes);
                }
                _number++;
            }
            catch (PosixException e)
            {
                history.Add(_actor, Step.Error, Name, e.Message);
                // After an error nobody knows where an appended file ends. The others are written again.
                if (kind == FileKind.Append)
                {
                    _number++;
                }
                Thread.Sleep(500);
            }
        }
    }

    private string NameOf(int number) => $"{_actor}-{number}";

    private void Repeat(int times, Action action)
    {
        for (int i = 0; (i < times || worker.DefersSyncs) && !worker.Finishing; i++)
        {
            action();
            Thread.Sleep(random.Next(100, 500));
        }
    }

    private void RemoveOldFile()
    {
        int kept = kind == FileKind.Large ? KeptLargeFiles : KeptFiles;
        if (_number > kept && (kind == FileKind.Large || _number % KeptFiles != 0))
        {
            string old = NameOf(_number - kept);
            history.Add(_actor, Step.Remove, old);
            Posix.RemoveIfPresent(Path.Combine(mountPoint, old));
        }
    }

    private void WriteInPlace(int writes)
    {
        long began = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        int end = 0;
        bool unsynced = false;
        With(FullPath, Posix.WriteOnly | Posix.Create | (kind == FileKind.Append ? Posix.Append : 0), file =>
        {
            Repeat(writes, () =>
            {
                int count = random.Next(30) == 0 ? random.GetItems(s_largeWrites, 1)[0] : random.Next(1, 9);
                int first = kind == FileKind.Append ? end : random.Next(OverwrittenBlocks);
                Write(file, first, count);
                end += count;
                unsynced = worker.DefersSyncs || random.Next(3) != 0;
                if (!unsynced)
                {
                    Sync(file);
                }
            });
            if (unsynced)
            {
                Sync(file);
            }
            if (end > 0)
            {
                long modified = Posix.Stat(file).Modified;
                long now = Math.Max(began, DateTimeOffset.UtcNow.ToUnixTimeSeconds());
                history.Add(_actor, Step.Dated, Name, $"{modified - Math.Clamp(modified, began, now)}");
            }
        });
    }

    private void Replace()
    {
        if (worker.DefersSyncs)
        {
            return;
        }
        With(_directory, Posix.ReadOnly, directory =>
        {
            string temporary = $"{FullPath}.{_version}.new";
            With(temporary, Posix.WriteOnly | Posix.Create, file =>
            {
                Write(file, 0, ReplacedBlocks);
                Posix.Sync(file);
            });
            Posix.Rename(temporary, FullPath);
            // Leaves a power failure time to come between the rename and its fsync.
            Thread.Sleep(random.Next(400));
            AwaitSyncs();
            Sync(directory);
        });
    }

    private void ChangeLarge()
    {
        With(FullPath, Posix.ReadWrite | Posix.Create, file =>
        {
            if (random.Next(4) == 0)
            {
                ReplaceByChangedCopy(file);
                return;
            }
            WriteOrTruncate(file);
            Sync(file);
        });
        Thread.Sleep(random.Next(200, 1000));
    }

    /// <summary>The copy shares the file's chunks, and its blocks have the right name and place.</summary>
    private void ReplaceByChangedCopy(int file) => With(_directory, Posix.ReadOnly, directory =>
    {
        string temporary = Path.Combine(_directory, "large.new");
        Posix.RemoveIfPresent(temporary);
        With(temporary, Posix.WriteOnly | Posix.Create | Posix.Exclusive, copy =>
        {
            Posix.Copy(file, copy);
            WriteOrTruncate(copy);
            Posix.Sync(copy);
        });
        Posix.Rename(temporary, FullPath);
        Sync(directory);
    });

    /// <summary>Makes one or two changes, and returns when they may be synced.</summary>
    private void WriteOrTruncate(int file)
    {
        for (int changes = random.Next(1, 3); changes > 0; changes--)
        {
            (int one, int other) = (NextPlace(), NextPlace());
            switch (random.Next(5))
            {
                case 0:
                    history.Add(_actor, Step.Truncate, Name, $"{one} {LargeBlocks - one} {++_version}");
                    Posix.Truncate(file, (long)one * Blocks.Size);
                    break;
                case 1 or 2:
                    Write(file, one, Math.Min(random.Next(1, 80), LargeBlocks - one));
                    break;
                default:
                    Write(file, Math.Min(one, other), Math.Abs(one - other) + 1);
                    break;
            }
        }
        AwaitSyncs();
    }

    /// <summary>A block of a large file: the first of a chunk, one near that, or any.</summary>
    private int NextPlace()
    {
        int boundary = random.Next((LargeBlocks / ChunkBlocks) + 1) * ChunkBlocks;
        return random.Next(3) switch
        {
            0 => boundary,
            1 => Math.Max(0, boundary + random.Next(-40, 40)),
            _ => random.Next(LargeBlocks),
        };
    }

    private void AwaitSyncs()
    {
        while (worker.DefersSyncs)
        {
            Thread.Sleep(50);
        }
    }

    private void Write(int file, int first, int count)
    {
        history.Add(_actor, Step.Write, Name, $"{first} {count} {++_version}");
        Posix.Seek(file, (long)first * Blocks.Size);
        Posix.Write(file, Blocks.Make(Name, first, count, _version));
    }

    private void Sync(int file)
    {
        var watch = Stopwatch.StartNew();
        Posix.Sync(file);
        history.Add(_actor, Step.Synced, Name, $"{watch.ElapsedMilliseconds}");
    }

    private static void With(string path, int flags, Action<int> use)
    {
        int file = Posix.Open(path, flags);
        try
        {
            use(file);
        }
        catch (PosixException)
        {
            Posix.Abandon(file);
            throw;
        }
        Posix.Close(file);
    }
}

using System.Collections.Concurrent;
using System.Globalization;
using BfsSoak.Checking;

namespace BfsSoak.Workload;

/// <summary>
/// The process that works on one mount: a thread for each writer, and one that reads. It starts no programs, as a
/// child would close copies of its descriptors and so consume their errors.
/// </summary>
internal sealed class Worker(History history, string name, string mountPoint)
{
    /// <summary>Commands on standard input. Any other line is a file to read.</summary>
    public const string Start = "start", DeferSyncs = "defer-syncs", ResumeSyncs = "resume-syncs", Finish = "finish";

    /// <summary>Between these two commands, no writer begins another file.</summary>
    public const string Rest = "rest", Work = "work";

    private volatile bool _defersSyncs;
    private volatile bool _finishing;
    private volatile bool _rests;

    public bool DefersSyncs => _defersSyncs && !_finishing;

    public bool Finishing => _finishing;

    public bool Rests => _rests;

    public static int Run(string[] arguments)
    {
        var history = new History(arguments[0], long.Parse(arguments[1], CultureInfo.InvariantCulture));
        new Worker(history, arguments[2], arguments[3]).Serve(int.Parse(arguments[4], CultureInfo.InvariantCulture));
        return 0;
    }

    /// <summary>Reads a writer's file, or a copy of it, and records what it holds.</summary>
    public static void Read(History history, string actor, string subject, string fullPath)
    {
        history.Add(actor, Step.Open, subject);
        try
        {
            history.Add(actor, Step.Read, subject, Describe(CopyModel.Split(subject).Path, fullPath));
        }
        catch (PosixException e) when (e.Errno == PosixException.NoEntry)
        {
            history.Add(actor, Step.Read, subject, "missing");
        }
        catch (PosixException e)
        {
            history.Add(actor, Step.Error, subject, e.Message);
        }
    }

    private void Serve(int seed)
    {
        var random = new Random(seed);
        Thread[] writers = [.. Enum.GetValues<FileKind>()
            .Select(kind => new Writer(this, history, name, mountPoint, kind, new Random(random.Next())))
            .Select(writer => new Thread(writer.Run) { IsBackground = true })];
        var toRead = new BlockingCollection<string>();
        new Thread(() =>
        {
            foreach (string subject in toRead.GetConsumingEnumerable())
            {
                (string? snapshot, string path) = CopyModel.Split(subject);
                string root = snapshot is null ? mountPoint : SnapshotReader.PathOf(mountPoint, snapshot);
                Read(history, $"{name}/read", subject, Path.Combine(root, path));
            }
        })
        { IsBackground = true }.Start();
        while (Console.ReadLine() is { } line)
        {
            switch (line)
            {
                case Start:
                    Array.ForEach(writers, w => w.Start());
                    break;
                case DeferSyncs or ResumeSyncs:
                    _defersSyncs = line == DeferSyncs;
                    break;
                case Rest or Work:
                    _rests = line == Rest;
                    break;
                case Finish:
                    _finishing = true;
                    Array.ForEach(writers, w => w.Join());
                    Console.WriteLine(Finish);
                    break;
                default:
                    toRead.Add(line);
                    break;
            }
        }
    }

    private static string Describe(string path, string fullPath)
    {
        int file = Posix.Open(fullPath, Posix.ReadOnly);
        try
        {
            return $"{Posix.Stat(file).Owner} {Blocks.Describe(path, Posix.ReadToEnd(file))}";
        }
        finally
        {
            Posix.Abandon(file);
        }
    }
}

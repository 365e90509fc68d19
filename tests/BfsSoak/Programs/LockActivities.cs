using BfsSoak.Checking;

namespace BfsSoak.Programs;

/// <summary>Reads and writes under locks, mostly through descriptors and maps that stay open.</summary>
internal sealed class LockActivities(Workspace space, Inbox inbox)
{
    private const string FlockFile = "flock", PagesFile = "pages", RecordsFile = "records";
    private const int RecordBlocks = 6;

    /// <summary>Too many for a mount to fetch with the open. Only some are used, so that programs meet.</summary>
    private const int PageCount = 20;

    /// <summary>Files grow by up to so many blocks.</summary>
    private const int Growth = 24;

    /// <summary>A write through a map stores whole pages, so its lock has to cover them.</summary>
    private static readonly int s_page = Environment.SystemPageSize / Blocks.Size;

    /// <summary>Some programs never use maps, as a mount treats a mapped file differently.</summary>
    private readonly bool _usesMaps = space.OneIn(2);

    public void Prepare()
    {
        space.MakeFile(FlockFile, s_page);
        space.MakeFile(PagesFile, PageCount * s_page);
        space.MakeFile(RecordsFile, RecordBlocks);
    }

    public void Flock()
    {
        Descriptor file = space.Kept(FlockFile);
        bool mapped = Maps(file, s_page);
        Transact(file, LockCall.Flock, 0, s_page + Growth, mapped ? s_page : s_page + Growth, mapped);
    }

    public void Pages()
    {
        Descriptor file = space.Kept(PagesFile);
        int count = space.OneOf(1, 1, 2) * s_page;
        Transact(file, space.OneOf(LockCall.Fcntl, LockCall.Ofd), SomePage(), count, count,
            Maps(file, PageCount * s_page));
    }

    /// <summary>Several locks share a page.</summary>
    public void Records()
    {
        int count = space.OneOf(1, 1, 3);
        Transact(space.Kept(RecordsFile), space.OneOf(LockCall.Fcntl, LockCall.Ofd), space.Random.Next(RecordBlocks),
            count, count, mapped: false);
    }

    public void Fresh(int generation) => Transact(space.Kept("fresh", generation, Posix.ReadWrite),
        generation % 2 == 0 ? LockCall.Flock : LockCall.Fcntl, 0, Growth, Growth, mapped: false);

    /// <summary>The first program to come creates the file.</summary>
    public void Created(string name) =>
        Transact(space.Kept(name, Posix.ReadWrite | Posix.Create), LockCall.Flock, 0, Growth, Growth, mapped: false);

    /// <summary>Reads without a lock, which makes the kernel ask for attributes and pages at bad moments.</summary>
    public void Peek()
    {
        string name = space.OneOf(FlockFile, PagesFile, RecordsFile);
        Descriptor file = space.Kept(name);
        bool mapped = name != RecordsFile && Maps(file, name == PagesFile ? PageCount * s_page : s_page);
        file.Read(name == PagesFile ? SomePage() : 0, s_page, mapped ? Via.Map : space.OneOf(Via.Call, Via.Size));
    }

    private int SomePage() => space.OneOf(0, 1, PageCount - 2) * s_page;

    private bool Maps(Descriptor file, int blocks)
    {
        if (!_usesMaps || space.OneIn(3))
        {
            return false;
        }
        file.Map(blocks);
        return true;
    }

    /// <param name="used">How many of the locked blocks it may read and write.</param>
    private void Transact(Descriptor file, LockCall call, int first, int count, int used, bool mapped)
    {
        var wanted = new FileLock(call, first, count, Exclusive: !space.OneIn(4) || inbox.Current!.Mode == Mode.Hold);
        if (!file.Lock(wanted, waits: !space.OneIn(5)))
        {
            return;
        }
        void Read() => file.Read(first, used, mapped ? Via.Map : space.OneOf(Via.Call, Via.Size));
        void Write()
        {
            // Mostly near the beginning, so that a file grows in many steps.
            int block = space.Random.Next(space.Random.Next(used) + 1);
            file.Write(first + block, Math.Min(space.OneOf(1, 1, 4), used - block), space.NextVersion(),
                mapped && !space.OneIn(3) ? Via.Map : Via.Call);
        }
        Read();
        Sometimes(wanted.Exclusive && space.OneIn(3), Write);
        Linger();
        Sometimes(wanted.Exclusive, Write);
        Sometimes(space.OneIn(4), Read);
        Sometimes(space.OneIn(20), mapped ? file.SyncMap : file.Sync);
        if (space.OneIn(12))
        {
            file.UnlockByClosing();
        }
        else
        {
            file.Unlock(wanted);
        }
    }

    private static void Sometimes(bool now, Action action)
    {
        if (now)
        {
            action();
        }
    }

    private void Linger()
    {
        while (inbox.Current is { Mode: Mode.Hold } order)
        {
            inbox.Comply(order);
        }
        Thread.Sleep(space.OneOf(0, 0, 1, 3));
    }
}

namespace BfsCore.State;

/// <summary>What an execution does about a page that only the disk has.</summary>
internal enum ColdPolicy
{
    /// <summary>Reads it on the replica's thread.</summary>
    Wait,

    /// <summary>Gives up, and starts a load.</summary>
    Load,

    /// <summary>Gives up, and starts a load unless the readers are busy.</summary>
    LoadAhead,

    /// <summary>Gives up.</summary>
    Skip,
}

/// <summary>
/// Has background readers load the pages that the replica is about to need, so that its thread does not wait for the
/// disk. No result depends on it: whatever was not loaded is read when it is used. One load per family is in flight.
/// </summary>
internal sealed class PageLoader
{
    /// <summary>Bounds <see cref="PagedState.TryLoad"/>. Reads have their own bounds.</summary>
    private const int MaxLoads = 1024;

    /// <summary>Loads that may prove useless delay the needed ones by at most this many: 8 MB.</summary>
    private const int MaxLoadsAhead = 32;

    /// <summary>A period is one second while the state is cold, and this long otherwise.</summary>
    private const int WarmPeriodSeconds = 16;

    /// <summary>The state counts as cold for this long after it has needed the disk.</summary>
    private const int ColdSeconds = 30;

    private readonly PageMemory _memory;
    private readonly ImageVerifier _verifier;
    private readonly IPageReaders _readers;
    private readonly ImageReadahead _readahead;
    private readonly Dictionary<long, PageLoad> _loads = [];
    private long _seconds;
    private long _coldUntilSeconds;
    private ColdPolicy _policy;
    private bool _hasMissed;

    // What Want has collected of one family, so that it becomes one load.
    private long _wantedFamily = -1;
    private ulong _wantedPages;

    public PageLoader(PageMemory memory, ImageVerifier verifier, IPageReaders readers)
    {
        (_memory, _verifier, _readers) = (memory, verifier, readers);
        _readahead = new ImageReadahead(LoadWindow);
        verifier.Waited = OnWaited;
    }

    public long LoadsEnded { get; private set; }

    /// <summary>How often the replica's thread has read cold pages itself.</summary>
    public long Waits { get; private set; }

    /// <summary>The state has needed the disk lately, so looking ahead is worth its cost.</summary>
    public bool IsCold => _seconds < _coldUntilSeconds;

    /// <summary>The last load that the present attempt needs; null if it has started or found none.</summary>
    public PageLoad? Awaited { get; private set; }

    /// <summary>While true, an access to a cold page follows the attempt's policy; otherwise it waits.</summary>
    public bool MayInterrupt { get; set; }

    /// <inheritdoc cref="PagedState.TryLoad"/>
    public bool TryLoad(long family, ulong pages) => TryLoadWithin(family, pages, MaxLoads);

    /// <summary>A page is about to be read, perhaps as one of a sequence.</summary>
    public void BeforeReading(long page) => _readahead.OnRead(page);

    /// <summary>Begins an <em>attempt</em>: an execution that changes nothing, and may be given up.</summary>
    public void BeginAttempt(ColdPolicy policy) =>
        (_policy, _hasMissed, _wantedFamily, Awaited) = (policy, false, -1, null);

    /// <summary>The attempt will need a page's digest, and perhaps its content.</summary>
    public void Want(long page, bool withContent)
    {
        if (TreeLayout.ParentOf(page) != _wantedFamily)
        {
            SeekWanted();
            (_wantedFamily, _wantedPages) = (TreeLayout.ParentOf(page), 0);
        }
        if (withContent)
        {
            _wantedPages |= FamilyMask.Of(page);
        }
    }

    /// <summary>Starts loading what the attempt wants.</summary>
    /// <returns>False if the attempt is to be given up.</returns>
    public bool HasWanted()
    {
        SeekWanted();
        return !_hasMissed;
    }

    /// <exception cref="ColdPageException">The attempt is given up.</exception>
    public void BeforeAccess(long firstPage, long count)
    {
        if (!MayInterrupt)
        {
            return;
        }
        bool isInMemory = true;
        for (long page = firstPage, end = firstPage + count; page < end; page = FamilyMask.EndOfFamily(page))
        {
            isInMemory &= Seek(TreeLayout.ParentOf(page), FamilyMask.Of(page, end - page));
        }
        if (!isInMemory)
        {
            throw new ColdPageException();
        }
    }

    /// <summary>Call every second.</summary>
    public void OnSecond()
    {
        _seconds++;
        if (IsCold || _seconds % WarmPeriodSeconds == 0)
        {
            _verifier.BeginPeriod();
        }
    }

    private void SeekWanted()
    {
        if (_wantedFamily >= 0 && !Seek(_wantedFamily, _wantedPages))
        {
            _hasMissed = true;
        }
        _wantedFamily = -1;
    }

    /// <returns>Whether the attempt can go on. Verifying pages in the page cache is quicker than a detour.</returns>
    private bool Seek(long family, ulong pages)
    {
        if (_policy == ColdPolicy.Wait || _verifier.AreReady(family, pages))
        {
            return true;
        }
        bool hasDigests = _verifier.TryInspect(family, out FamilyStatus status);
        if (hasDigests && (status.Cold & pages) == 0)
        {
            return true;
        }
        NoteCold();
        if (_policy == ColdPolicy.Load || (_policy == ColdPolicy.LoadAhead && _loads.Count < MaxLoadsAhead))
        {
            Awaited = Start(family, FamilyMask.WholeGroups(status.Cold & pages) & status.Cold, hasDigests);
        }
        return false;
    }

    private bool TryLoadWithin(long family, ulong pages, int maxLoads)
    {
        if (_verifier.AreReady(family, pages))
        {
            return true;
        }
        if (_loads.ContainsKey(family))
        {
            return false;
        }
        bool hasDigests = _verifier.TryInspect(family, out FamilyStatus status);
        if (hasDigests && (status.Unverified & pages) == 0)
        {
            return true;
        }
        if ((status.Cold & pages) != 0)
        {
            NoteCold();
        }
        if (_loads.Count < maxLoads)
        {
            Start(family, status.Unverified & pages, hasDigests);
        }
        return false;
    }

    /// <returns>The family's load in flight, which may be an earlier one for other pages.</returns>
    private PageLoad Start(long family, ulong pages, bool hasDigests)
    {
        if (!_loads.TryGetValue(family, out PageLoad? load))
        {
            load = _loads[family] = _verifier.NewLoad(family, pages, withDigests: !hasDigests);
            _readers.Start(load, OnEnded);
        }
        return load;
    }

    private void OnEnded(PageLoad load)
    {
        _loads.Remove(load.Family);
        load.HasEnded = true;
        LoadsEnded++;
        _verifier.Accept(load);
    }

    private void OnWaited(long family, ulong pages)
    {
        Waits++;
        NoteCold();
        for (; pages != 0; pages &= pages - 1)
        {
            _readahead.OnRead(FamilyMask.FirstPage(family, pages));
        }
    }

    private void LoadWindow(long firstPage)
    {
        long end = Math.Min(_memory.PageCount, firstPage + ImageReadahead.WindowPages);
        for (long page = firstPage; page < end; page += TreeLayout.Fanout)
        {
            TryLoadWithin(TreeLayout.ParentOf(page), FamilyMask.Of(page, end - page), MaxLoadsAhead);
        }
    }

    private void NoteCold() => _coldUntilSeconds = _seconds + ColdSeconds;
}

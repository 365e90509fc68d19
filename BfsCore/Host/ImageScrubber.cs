using BfsCore.Replication;
using BfsCore.State;
using BfsCore.Storage;
using BfsCore.Storage.Image;

namespace BfsCore.Host;

/// <summary>
/// Scrubs a replica's image and memory in cyclic passes (docs/internals/state.md, "Scrubbing"). In each step another
/// thread reads and hashes some used families of pages, and the replica's thread judges them. A pass ends with
/// the slots of the chunk store.
/// </summary>
/// <param name="now">UTC.</param>
/// <param name="post">Runs an action on the replica's thread, from any thread.</param>
internal sealed class ImageScrubber(StorageHost host, Replica replica, PagedState pages, Func<DateTime> now,
    Action<Action> post)
{
    /// <summary>Between passes, and while scrubbing is turned off.</summary>
    private const long RestMillis = 500;

    /// <summary>While the state is being repaired or fetched.</summary>
    private const long RepairPollMillis = 50;

    private const long SaveMillis = 60_000;
    private const long MeasureMillis = 10_000;

    private readonly IStorageSystem _system = host.System;
    private readonly PageAudit _audit = pages.Audit;
    private readonly ImageScan _scan = new(host.System, host.Directory);
    private ScrubPosition _position = ScrubPosition.Read(host.System, host.Directory, now());
    private ScrubPosition? _saved;
    private long _nextSaveMillis = host.System.NowMillis + SaveMillis;

    /// <summary>Counts the restarts of a pass. A pause or a scan from before the last one is void.</summary>
    private int _restarts;
    private bool _isScanning;

    /// <summary>The requests that the replica had executed at the end of the last step.</summary>
    private long _requests;

    // An estimate of the used pages, and the most that a pass reads: whole families.
    private long _usedPages;
    private long _readPages;
    private long _nextMeasureMillis;

    /// <summary>Null if the replica has no chunk store.</summary>
    public IFragmentScrubber? Fragments { get; set; }

    /// <summary>Called when a pass at full speed is complete, and the pages that it has found are repaired.</summary>
    public Action<long>? CheckEnded { get; set; }

    public ScrubProgress Progress => new(_position.PagesChecked,
        Math.Max(_usedPages + FragmentPages, _position.PagesChecked), _position.Began, _position.LastBegan,
        _position.LastCompleted, _position.IsFullSpeed);

    /// <summary>Call once the replica has started. It takes the place of the engine's own scrubbing.</summary>
    public void Start()
    {
        replica.HostScrubs = true;
        StepAfter(0);
    }

    /// <summary>Begins a pass at full speed, even if scrubbing is turned off. It survives restarts.</summary>
    public void CheckEverything()
    {
        _position = _position.Restarted(now()) with { IsFullSpeed = true };
        _restarts++;
        SavePosition();
        if (!_isScanning)
        {
            StepAfter(0);
        }
    }

    /// <summary>Call at a stop. After a failure the next start repeats some work.</summary>
    public void SavePosition()
    {
        _nextSaveMillis = _system.NowMillis + SaveMillis;
        if (_saved != _position && _position.TryWrite(_system, host.Directory))
        {
            _saved = _position;
        }
    }

    private long FragmentPages => Fragments?.PagesInPass ?? 0;

    private bool CanJudge => replica.StateIsWhole && !pages.IsDamaged;

    private void StepAfter(long millis)
    {
        int restarts = _restarts;
        if (millis > 0)
        {
            _system.After(millis, () => post(StepUnlessVoid));
        }
        else
        {
            post(StepUnlessVoid);
        }

        void StepUnlessVoid()
        {
            if (restarts == _restarts)
            {
                Step();
            }
        }
    }

    private void Step()
    {
        if (!CanJudge)
        {
            StepAfter(RepairPollMillis);
            return;
        }
        Measure();
        ScrubPace pace = _position.IsFullSpeed ? ScrubPace.FullSpeed
            : ScrubPace.Of(replica.Applied, _readPages + FragmentPages, now() - _position.Began);
        if (pace.PagesPerSecond == 0)
        {
            StepAfter(RestMillis);
            return;
        }
        long first = _audit.NextUsedFamily(_position.Family);
        if (first < 0 && Fragments is { } fragments && (fragments.HasSlotsFrom(_position.Slot) || !CanJudge))
        {
            CheckSlots(fragments, pace);
            return;
        }
        if (first < 0)
        {
            CompletePass();
            StepAfter(RestMillis);
            return;
        }
        int families = 1;
        while (families < pace.FamiliesPerStep && _audit.IsUsed(first + families))
        {
            families++;
        }
        Scan(first, families, pace);
    }

    private void Scan(long first, int families, ScrubPace pace)
    {
        (TreeLayout layout, int restarts, long began) = (_audit.Layout, _restarts, _system.NowMillis);
        _isScanning = true;
        _ = _system.Start(() => _scan.Run(layout, first, families), job => post(() =>
        {
            job.ThrowIfFailed();
            _isScanning = false;
            if (restarts != _restarts || !CanJudge)
            {
                StepAfter(0);
                return;
            }
            Judge(first, families);
            EndStep(pace, families, began);
        }));
    }

    private void CheckSlots(IFragmentScrubber fragments, ScrubPace pace)
    {
        (int restarts, long began) = (_restarts, _system.NowMillis);
        _isScanning = true;
        fragments.Check(_position.Slot, pace.FamiliesPerStep * TreeLayout.Fanout, (next, checkedPages) =>
        {
            _isScanning = false;
            if (restarts != _restarts || checkedPages == 0)
            {
                StepAfter(RepairPollMillis);
                return;
            }
            _position = _position with { Slot = next, PagesChecked = _position.PagesChecked + checkedPages };
            EndStep(pace, checkedPages / TreeLayout.Fanout, began);
        });
    }

    private void EndStep(ScrubPace pace, int families, long beganMillis)
    {
        if (_system.NowMillis >= _nextSaveMillis)
        {
            SavePosition();
        }
        // Readers of chunks bypass the engine.
        long requests = replica.Counters.RequestsExecuted + replica.Counters.ReadOnlyExecuted
            + (Fragments?.UserMessages ?? 0);
        StepAfter(pace.PauseMillis(families, _system.NowMillis - beganMillis, isBusy: requests != _requests));
        _requests = requests;
    }

    private void Judge(long first, int families)
    {
        int used = 0;
        for (int i = 0; i < families; i++)
        {
            _audit.JudgeFile(first + i, _scan.Found(i), _scan.IsStored(i));
            _ = _audit.CheckMemory(first + i, pages.NoteDamaged);
            used += TreeLayout.Fanout - _scan.Found(i).Count(default(Digest));
        }
        _position = _position with { Family = first + families, PagesChecked = _position.PagesChecked + used };
        replica.NoteScrubbed(used);
    }

    private void CompletePass()
    {
        ScrubPosition ended = _position;
        _position = ended.Completed(now());
        replica.Counters.ScrubPasses++;
        if (ended.IsFullSpeed)
        {
            SavePosition();
            CheckEnded?.Invoke(ended.PagesChecked);
        }
    }

    /// <summary>Counting the used pages would read all digests.</summary>
    private void Measure()
    {
        if (_system.NowMillis < _nextMeasureMillis)
        {
            return;
        }
        _nextMeasureMillis = _system.NowMillis + MeasureMillis;
        long end = pages.EndOfUse(pages.LastCheckpoint);
        _usedPages = Math.Min(end, host.ImageBytes() / PagedState.PageBytes ?? end);
        _readPages = Math.Min(end, _usedPages * TreeLayout.Fanout);
    }
}

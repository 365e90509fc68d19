using System.Diagnostics;
using BfsCore.Hosting;
using BfsCore.Replication;
using Microsoft.Extensions.Logging;

namespace BfsCore.Host;

/// <summary>Serves the recovery monitor's requests to a replica, and reports damage to it.</summary>
/// <param name="replica">Null for an unreplicated server.</param>
/// <param name="scrubber">Null for an unreplicated server.</param>
/// <param name="describe">Says what pages belong to.</param>
[SupportedOSPlatform("linux")]
internal sealed class MonitorRequests(IControlChannel channel, EventLoop loop, Replica? replica,
    ImageScrubber? scrubber, DamageWatch damage, Func<IReadOnlyList<long>, IReadOnlyList<string?>> describe,
    ILogger logger)
{
    private static readonly TimeSpan HandOverPoll = TimeSpan.FromMilliseconds(2);
    private static readonly TimeSpan HandOverTimeout = TimeSpan.FromMilliseconds(300);

    /// <summary>The monitor may die before it decides.</summary>
    private static readonly TimeSpan AnnouncementTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Each report is a line in the monitor's journal, which a failing disk must not fill.</summary>
    private static readonly TimeSpan FragmentReportInterval = TimeSpan.FromMinutes(1);

    private DamagedFragments? _fragments;
    private Stopwatch? _fragmentsReported;
    private ControlLine _found = new();
    private Stopwatch? _announced;

    /// <summary>The monitor has asked the replica to save and end, for a restart.</summary>
    public bool IsRestarting { get; private set; }

    /// <summary>The replica may be stopped at any moment, so other monitors must not count on it.</summary>
    public bool IsAboutToRecover => IsRestarting || _announced?.Elapsed < AnnouncementTimeout;

    public void Receive(ControlLine line)
    {
        switch (line.Kind)
        {
            case ControlLine.Save when !IsRestarting:
                IsRestarting = true;
                HandOver();
                break;
            case ControlLine.Describe when line.Pages is { } pages:
                channel.Send(new ControlLine { Kind = ControlLine.Described, Texts = describe(pages) });
                break;
            case ControlLine.Announce:
                _announced = Stopwatch.StartNew();
                channel.Send(new ControlLine { Kind = ControlLine.Announced });
                break;
            case ControlLine.Withdraw:
                _announced = null;
                break;
            case ControlLine.Check:
                scrubber?.CheckEverything();
                break;
        }
    }

    public void OnSecond()
    {
        if (damage.IsOver && damage.End() is { } incident)
        {
            channel.Send(Report(incident) with { Texts = describe(incident.Pages) });
        }
        if (!(_fragmentsReported?.Elapsed < FragmentReportInterval))
        {
            ReportFragments();
        }
        if (scrubber?.Progress is { IsFullSpeed: true } progress)
        {
            ReportCheck(ControlLine.Checking, progress.PagesChecked);
        }
    }

    public void OnDamagedFragment(uint slot) => _fragments = DamagedFragments.Sum(_fragments, new(1, [slot]));

    public void OnCheckEnded(long pagesChecked)
    {
        EndIncident();
        ReportCheck(ControlLine.Checked, pagesChecked);
    }

    /// <summary>Before the save for a restart.</summary>
    public void CheckMemory()
    {
        EndIncident();
        (PageEvidence evidence, int pagesChecked) = damage.CheckMemory();
        _found = _found with
        {
            PagesChecked = pagesChecked,
            PagesCorrupt = evidence.Count,
            Pages = evidence.Pages,
            SavedPages = evidence.Path,
        };
    }

    /// <summary>After the save for a restart.</summary>
    public void ReportSaved() => channel.Send(_found with { Kind = ControlLine.Saved });

    /// <summary>A primary leaves its view before it is stopped (§4.3.2), and waits briefly for the next view.</summary>
    private void HandOver()
    {
        _found = new ControlLine { View = replica?.View.Value ?? 0 };
        if (replica is null || !replica.HandOver())
        {
            loop.Stop();
            return;
        }
        logger.LogInformation("restart requested: leaving view {View} as its primary", _found.View);
        channel.Send(_found with { Kind = ControlLine.HandedOver });
        AwaitNextView(Stopwatch.StartNew());
    }

    private void AwaitNextView(Stopwatch watch)
    {
        if (replica!.ViewActive || watch.Elapsed > HandOverTimeout)
        {
            loop.Stop();
        }
        else
        {
            loop.AddTimer(HandOverPoll, () => AwaitNextView(watch));
        }
    }

    private void ReportFragments()
    {
        if (_fragments is not null)
        {
            channel.Send(new ControlLine
            {
                Kind = ControlLine.Damaged,
                Cause = "scrubbing",
                Fragments = _fragments,
                View = replica!.View.Value,
            });
            (_fragments, _fragmentsReported) = (null, Stopwatch.StartNew());
        }
    }

    private void EndIncident()
    {
        ReportFragments();
        if (damage.End() is { } incident)
        {
            channel.Send(Report(incident));
        }
    }

    private void ReportCheck(string kind, long pagesChecked) => channel.Send(new ControlLine
    {
        Kind = kind,
        PagesChecked = pagesChecked,
        PagesInPass = scrubber!.Progress.PagesInPass,
        PagesFetched = replica!.Counters.PagesFetched,
        PagesInTransfer = replica.TransferWork,
    });

    private ControlLine Report(PageEvidence incident) => new()
    {
        Kind = ControlLine.Damaged,
        Cause = incident.Cause,
        Pages = incident.Pages,
        PagesCorrupt = incident.Count,
        SavedPages = incident.Path,
        View = replica!.View.Value,
    };
}

using System.Collections.Concurrent;
using System.Diagnostics;
using BfsCore.Hosting.Recovery;
using BfsCore.Replication;
using BfsCore.State;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting.Replicas;

// Commands from the recovery monitor, and damage reports to it.
internal sealed partial class RunningReplica
{
    private const int PiecePages = 256;

    /// <summary>Scrubbing finds an attack's damaged pages one by one, and they should become one record.</summary>
    private const int DamageQuietSeconds = 5;

    private static readonly TimeSpan HandOverPoll = TimeSpan.FromMilliseconds(2);
    private static readonly TimeSpan HandOverTimeout = TimeSpan.FromMilliseconds(300);

    private readonly string _evidenceDirectory = "";
    private PageEvidence? _damage;
    private bool _damageIsRepaired;
    private long _damageCount;
    private int _quietSeconds;
    private ControlLine _found = new();
    private bool _saving;

    private void OnControl(ControlLine line)
    {
        if (line.Kind == ControlLine.Save && !_saving)
        {
            _saving = true;
            HandOver();
        }
        else if (line is { Kind: ControlLine.Describe, Pages: { } pages })
        {
            _channel!.Send(new ControlLine { Kind = ControlLine.Described, Texts = Describe(pages) });
        }
    }

    /// <summary>Describes what pages belong to. Requires an intact state.</summary>
    private IReadOnlyList<string?> Describe(IReadOnlyList<long> pages)
    {
        long regionStart = Replica.StateBytes(_config) - _config.ServiceStateBytes;
        StateRegion region = _replica?.Region ?? _storage.Pages.Window(regionStart, _config.ServiceStateBytes);
        return _service.DescribePages?.Invoke(region, regionStart, [.. pages.Take(PageEvidence.MaxPages)]) ?? [];
    }

    /// <summary>A primary leaves its view before it is stopped (§4.3.2), and waits briefly for the next view.</summary>
    private void HandOver()
    {
        _found = new ControlLine { View = _replica?.View.Value ?? 0 };
        if (_replica is null || !_replica.HandOver())
        {
            _loop.Stop();
            return;
        }
        _logger.LogInformation("restart requested: leaving view {View} as its primary", _found.View);
        _channel!.Send(_found with { Kind = ControlLine.HandedOver });
        AwaitNextView(Stopwatch.StartNew());
    }

    private void AwaitNextView(Stopwatch watch)
    {
        if (_replica!.ViewActive || watch.Elapsed > HandOverTimeout)
        {
            _loop.Stop();
        }
        else
        {
            _loop.AddTimer(HandOverPoll, () => AwaitNextView(watch));
        }
    }

    /// <summary>
    /// Verifies every used page against its digest, in parallel. A restart would erase damage that is only in memory,
    /// and with it the evidence.
    /// </summary>
    private void CheckMemory()
    {
        if (_damage is not null)
        {
            _channel!.Send(EndDamage());
        }
        PagedState pages = _storage.Pages;
        var used = new List<long>();
        for (long page = pages.NextUsedPage(0); page >= 0; page = pages.NextUsedPage(page + 1))
        {
            used.Add(page);
        }
        var damaged = new ConcurrentBag<long>();
        Parallel.For(0, (used.Count + PiecePages - 1) / PiecePages, piece =>
        {
            for (int i = piece * PiecePages; i < Math.Min((piece + 1) * PiecePages, used.Count); i++)
            {
                if (!pages.PageIsRight(used[i]))
                {
                    damaged.Add(used[i]);
                }
            }
        });
        var evidence = new PageEvidence(_evidenceDirectory, "memory", _logger);
        foreach (long page in damaged.Order())
        {
            evidence.Add(page, pages.PageAt(pages.LastCheckpoint, page));
        }
        evidence.Close();
        if (evidence.Count > 0)
        {
            _logger.LogError("{Count} pages of the state are damaged in memory; they are kept in {Path}",
                evidence.Count, evidence.Path);
        }
        _found = _found with
        {
            PagesChecked = used.Count,
            PagesCorrupt = evidence.Count,
            Pages = evidence.Pages,
            SavedPages = evidence.Path,
        };
    }

    /// <summary>Scrubbing or a first access has found a damaged page.</summary>
    private void OnDamagedPage(long page)
    {
        _logger.LogError("page {Page} of the state is damaged, on disk or in memory; it is fetched from the others",
            page);
        _damage ??= new PageEvidence(_evidenceDirectory, "scrubbing", _logger);
        _damage.Add(page, _storage.Pages.PageAt(_storage.Pages.LastCheckpoint, page));
    }

    /// <summary>In an untrusted state, a page that differs from the other replicas' is damaged.</summary>
    private void OnPageReplaced(long page)
    {
        if (!_storage.Pages.IsTrusted)
        {
            _damage ??= new PageEvidence(_evidenceDirectory, "start", _logger);
            _damage.Add(page, _storage.Pages.ContentOf(page));
        }
    }

    private void OnTransferred(StateTransferReport report) => _damageIsRepaired = _damage is not null;

    /// <summary>Call every second: reports repaired damage once no more has been found for a while.</summary>
    private void ReportDamage()
    {
        _quietSeconds = _damage is null || _damage.Count != _damageCount ? 0 : _quietSeconds + 1;
        _damageCount = _damage?.Count ?? 0;
        if (_damageIsRepaired && _quietSeconds >= DamageQuietSeconds && _channel is not null)
        {
            ControlLine line = EndDamage();
            _channel.Send(line with { Texts = Describe(line.Pages!) });
        }
    }

    private ControlLine EndDamage()
    {
        PageEvidence damage = _damage!;
        damage.Close();
        (_damage, _damageIsRepaired, _damageCount, _quietSeconds) = (null, false, 0, 0);
        return new ControlLine
        {
            Kind = ControlLine.Damaged,
            Cause = damage.Cause,
            Pages = damage.Pages,
            PagesCorrupt = damage.Count,
            SavedPages = damage.Path,
            View = _replica!.View.Value,
        };
    }
}

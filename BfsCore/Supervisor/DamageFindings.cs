using BfsCore.Host;
using BfsCore.Platform;

namespace BfsCore.Supervisor;

/// <summary>Collects the damaged pages and fragments that a replica reports during one recovery. Thread-safe.</summary>
[SupportedOSPlatform("linux")]
internal sealed class DamageFindings(IMonitoredReplica replica)
{
    private static readonly TimeSpan DescribeTimeout = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();

    /// <summary>The first pages that were found, and what they belong to, if that is known.</summary>
    private readonly SortedDictionary<long, string?> _pages = [];
    private readonly List<string> _files = [];
    private long _count;
    private DamagedFragments? _fragments;
    private TaskCompletionSource<IReadOnlyList<string?>>? _described;

    public void OnLine(ControlLine line)
    {
        lock (_lock)
        {
            if (line.Kind is ControlLine.Saved or ControlLine.Damaged)
            {
                Add(line);
            }
            else if (line.Kind == ControlLine.Described)
            {
                _described?.TrySetResult(line.Texts ?? []);
            }
        }
    }

    /// <summary>Asks what the pages belong to, now that the state is correct.</summary>
    public async Task DescribeAsync()
    {
        long[] pages;
        Task<IReadOnlyList<string?>> described;
        lock (_lock)
        {
            pages = [.. _pages.Where(page => page.Value is null).Select(page => page.Key)];
            _described = new(TaskCreationOptions.RunContinuationsAsynchronously);
            described = _described.Task;
        }
        if (pages.Length == 0)
        {
            return;
        }
        replica.Send(new ControlLine { Kind = ControlLine.Describe, Pages = pages });
        await described.EndsWithinAsync(DescribeTimeout).ConfigureAwait(false);
        IReadOnlyList<string?> texts = described.IsCompletedSuccessfully ? await described.ConfigureAwait(false) : [];
        lock (_lock)
        {
            foreach ((long page, string? text) in pages.Zip(texts))
            {
                _pages[page] = text;
            }
        }
    }

    public RecoveryRecord AddTo(RecoveryRecord record)
    {
        lock (_lock)
        {
            return record with
            {
                PagesCorrupt = _count,
                CorruptPages = [.. _pages.Select(page => new CorruptPage(page.Key, page.Value))],
                SavedPages = [.. _files],
                DamagedFragments = _fragments,
            };
        }
    }

    private void Add(ControlLine line)
    {
        _fragments = DamagedFragments.Sum(_fragments, line.Fragments);
        IReadOnlyList<long> pages = line.Pages ?? [];
        // The check before the restart may find a page that scrubbing has found already.
        _count += line.PagesCorrupt - pages.Count(_pages.ContainsKey);
        foreach (long page in pages.TakeWhile(_ => _pages.Count < PageEvidence.MaxPages))
        {
            _pages.TryAdd(page, null);
        }
        if (line.SavedPages is { } path && _files.Count < PageEvidence.MaxPages)
        {
            _files.Add(path);
        }
    }
}

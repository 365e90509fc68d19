using BfsCore.Engine.Core;
using BfsCore.Messages;
using BfsCore.State;

namespace BfsCore.Engine.Clients;

/// <summary>
/// Read-only requests that were set aside because they met a page that only the disk has: at most one per slot, in
/// arrival order. A client that has its share of loads in flight starts no more until one has ended, so it cannot
/// fill the disk's queue ahead of others.
/// </summary>
internal sealed class ColdReads(ReplicaCore core, PagedState pages)
{
    /// <summary>The attempts whose loads are in flight: of one client, and of all.</summary>
    public const int MaxLoadingPerClient = 16;
    public const int MaxLoading = 64;

    /// <summary>
    /// A read that is still cold then waits on the replica's thread, so it ends even if its pages are evicted as fast
    /// as they arrive. A listing may need an attempt for each of its entries.
    /// </summary>
    public const int MaxAttempts = 512;

    private readonly List<ColdRead> _waiting = [];

    /// <summary>Counted apart from the requests, because a client can replace those at will.</summary>
    private readonly List<(int Client, PageLoad Load)> _loading = [];
    private readonly int[] _loadingOf = new int[core.Config.RequesterCount];

    /// <summary>For each slot, its last request that was set aside, and how often it has waited for a load.</summary>
    private readonly (ulong Timestamp, int Count)[] _attempts =
        new (ulong, int)[core.Config.RequesterCount * core.Config.SlotsPerClient];

    private long _loadsSeen;

    /// <param name="Load">Null if it waits for its turn to start one.</param>
    private readonly record struct ColdRead(int Place, StoredRequest Request, PageLoad? Load);

    /// <summary>Now, if loads have ended since <see cref="Retry"/>.</summary>
    public long DeadlineMicros => (pages.Loader?.LoadsEnded ?? 0) == _loadsSeen ? long.MaxValue : core.NowMicros;

    /// <summary>Precedes each execution of a read. It replaces what its slot had set aside.</summary>
    public void BeginAttempt(in Request request, int client)
    {
        if (pages.Loader is not { } loader)
        {
            return;
        }
        int place = core.PlaceOf(client, request.Slot);
        Cancel(request, client);
        if (_attempts[place].Timestamp != request.Timestamp)
        {
            _attempts[place] = (request.Timestamp, 0);
        }
        ColdPolicy policy = MayLoad(client) ? ColdPolicy.Load : ColdPolicy.Skip;
        loader.BeginAttempt(_attempts[place].Count < MaxAttempts ? policy : ColdPolicy.Wait);
    }

    /// <summary>The attempt was given up.</summary>
    public void SetAside(in Request request, int client)
    {
        int place = core.PlaceOf(client, request.Slot);
        PageLoad? load = pages.Loader!.Awaited;
        if (load is not null)
        {
            _attempts[place].Count++;
            // Reads of neighbouring pages share a load.
            if (!_loading.Contains((client, load)))
            {
                _loading.Add((client, load));
                _loadingOf[client]++;
            }
        }
        _waiting.Add(new ColdRead(place, core.Pool.Keep(request, client, authentic: true), load));
        core.Counters.ReadsSetAside++;
    }

    /// <summary>Repeats the reads whose loads have ended, and those whose turn has come.</summary>
    public void Retry(Action<StoredRequest> repeat)
    {
        if (DeadlineMicros == long.MaxValue)
        {
            return;
        }
        _loadsSeen = pages.Loader!.LoadsEnded;
        foreach ((int client, PageLoad load) in _loading)
        {
            if (load.HasEnded)
            {
                _loadingOf[client]--;
            }
        }
        _loading.RemoveAll(static loading => loading.Load.HasEnded);
        // A read that is set aside again goes to the end, and is not repeated now.
        for (int i = 0, left = _waiting.Count; left > 0; left--)
        {
            ColdRead read = _waiting[i];
            if (read.Load?.HasEnded ?? MayLoad(read.Request.ClientIndex))
            {
                _waiting.RemoveAt(i);
                repeat(read.Request);
                core.Pool.Release(read.Request);
            }
            else
            {
                i++;
            }
        }
    }

    /// <summary>Drops what the request's slot has set aside, which could otherwise displace it later.</summary>
    public void Cancel(in Request request, int client)
    {
        int place = core.PlaceOf(client, request.Slot);
        for (int i = 0; i < _waiting.Count; i++)
        {
            if (_waiting[i].Place == place)
            {
                core.Pool.Release(_waiting[i].Request);
                _waiting.RemoveAt(i);
                return;
            }
        }
    }

    private bool MayLoad(int client) => _loadingOf[client] < MaxLoadingPerClient && _loading.Count < MaxLoading;
}

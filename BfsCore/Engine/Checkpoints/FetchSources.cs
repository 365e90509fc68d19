using System.Numerics;
using BfsCore.Model;

namespace BfsCore.Engine.Checkpoints;

/// <summary>
/// Chooses the replicas to fetch from (§8.4.2, pitfall 29): all that hold the checkpoint, in parallel, each with a
/// congestion window. A timeout halves the window and a reply widens it, so that network buffers do not overflow and a
/// dead replica gets few requests. A replica that sent a wrong reply is used only if there is no other.
/// </summary>
internal sealed class FetchSources(int n)
{
    /// <summary>The initial, smallest and largest (2 MB) window: pages in flight from one replica.</summary>
    public const int FirstWindow = 64;
    public const int MinWindow = 15;
    public const int MaxWindow = 512;

    private sealed class Source
    {
        public int Window = FirstWindow;
        public int InFlight;
        public bool Lossless = true;
    }

    private readonly Source[] _sources = [.. Enumerable.Range(0, n).Select(_ => new Source())];
    private int _next;

    /// <summary>Replicas that gave wrong answers and are avoided, one bit each.</summary>
    public ulong Liars { get; private set; }

    /// <summary>How many pages may be in flight from a replica now.</summary>
    public int WindowOf(ReplicaId replica) => _sources[replica.Value].Window;

    /// <summary>Chooses the next source, round robin, among the holders whose window has room.</summary>
    /// <param name="holders">The replicas that hold the checkpoint, one bit each.</param>
    /// <param name="avoid">The source that has just failed; chosen again only if it is the only one.</param>
    /// <param name="room">How many pages may be requested: at least one.</param>
    public bool TryChoose(ulong holders, ReplicaId? avoid, out ReplicaId source, out int room) =>
        TryChoose(holders, avoid, MinWindow, out source, out room);

    /// <summary>
    /// Waits until a wide window has room for all the wanted pages. Families that arrive in pieces overlap, and a save
    /// must journal each page that arrives after a higher one was saved.
    /// </summary>
    internal bool TryChoose(ulong holders, ReplicaId? avoid, int wanted, out ReplicaId source, out int room)
    {
        if ((holders & ~Liars) == 0)
        {
            // A suspect is better than no source: its replies are verified by their digests.
            Liars &= ~holders;
        }
        ulong candidates = holders & ~Liars;
        ulong others = avoid is { } failed ? holders & ~(1UL << failed.Value) : 0;
        if (others != 0)
        {
            // A suspect's reply may have been damaged in transit, while a silent source would be retried forever.
            candidates = (others & ~Liars) != 0 ? others & ~Liars : others;
        }
        for (int i = 0; i < _sources.Length; i++)
        {
            int at = (_next + i) % _sources.Length;
            room = _sources[at].Window - _sources[at].InFlight;
            int least = Math.Max(MinWindow, Math.Min(wanted, _sources[at].Window / 4));
            if ((candidates >> at & 1) != 0 && room >= least)
            {
                _next = at + 1;
                source = new ReplicaId(at);
                return true;
            }
        }
        (source, room) = (default, 0);
        return false;
    }

    /// <summary>Pages were requested from a source; META-DATA counts as one.</summary>
    public void Asked(ReplicaId source, int pages) => _sources[source.Value].InFlight += pages;

    /// <summary>Requested pages have arrived, or have timed out.</summary>
    public void Settled(ReplicaId source, int pages)
    {
        _sources[source.Value].InFlight -= pages;
        BfsAssert.That(_sources[source.Value].InFlight >= 0);
    }

    /// <summary>A request was answered completely.</summary>
    public void Answered(ReplicaId source, int pages)
    {
        Source s = _sources[source.Value];
        s.Window = Math.Min(MaxWindow, s.Window + (s.Lossless ? Math.Max(1, pages / 2) : 1));
    }

    /// <summary>A request has timed out.</summary>
    public void Late(ReplicaId source)
    {
        Source s = _sources[source.Value];
        s.Window = Math.Max(MinWindow, s.Window / 2);
        s.Lossless = false;
    }

    /// <summary>A reply did not match its digest (pitfall 28).</summary>
    public void Lied(ReplicaId source) => Liars |= 1UL << source.Value;

    /// <summary>Starts a transfer with nothing in flight. Windows and suspicions stay.</summary>
    public void Reset()
    {
        foreach (Source s in _sources)
        {
            s.InFlight = 0;
        }
    }

    /// <summary>The lowest <paramref name="count"/> set bits of a mask.</summary>
    public static ulong Lowest(ulong mask, int count)
    {
        ulong rest = mask;
        for (int i = 0; i < count && rest != 0; i++)
        {
            rest &= rest - 1;
        }
        return mask & ~rest;
    }

    /// <summary>The cost of a request: its pages, or one.</summary>
    public static int CostOf(ulong mask) => Math.Max(1, BitOperations.PopCount(mask));
}

namespace BfsCore.Net.Channels;

/// <summary>
/// Which packets have come under one key, so that each counts once. Each of the peer's recent incarnations has a
/// window of its own: a stray packet of one never shuts out another.
/// </summary>
internal sealed class ReplayWindows
{
    private const int MaxIncarnations = 8;

    /// <summary>The most recently used one is last.</summary>
    private readonly List<ReceivedNumbers> _incarnations = [];

    public bool IsNew(PacketNumber number) => Find(number.Incarnation)?.IsNew(number.Value) ?? true;

    /// <returns>The window of the packet's incarnation.</returns>
    public ReceivedNumbers Add(PacketNumber number)
    {
        ReceivedNumbers window = Find(number.Incarnation) ?? new ReceivedNumbers(number.Incarnation);
        if (_incarnations.Count == 0 || _incarnations[^1] != window)
        {
            if (!_incarnations.Remove(window) && _incarnations.Count == MaxIncarnations)
            {
                _incarnations.RemoveAt(0);
            }
            _incarnations.Add(window);
        }
        window.Add(number.Value);
        return window;
    }

    /// <summary>
    /// The windows for the key under which this packet is the first. Its incarnation keeps its history, for
    /// acknowledgments, unless that runs ahead of the packet: then another process has used the old key.
    /// </summary>
    public ReplayWindows ForNextKey(PacketNumber first)
    {
        var next = new ReplayWindows();
        if (Find(first.Incarnation) is { } window && window.Latest < first.Value)
        {
            next._incarnations.Add(window.Copy());
        }
        return next;
    }

    private ReceivedNumbers? Find(ulong incarnation)
    {
        for (int i = _incarnations.Count - 1; i >= 0; i--)
        {
            if (_incarnations[i].Incarnation == incarnation)
            {
                return _incarnations[i];
            }
        }
        return null;
    }
}

/// <summary>The numbers of the packets that have come from one incarnation of a peer.</summary>
internal sealed class ReceivedNumbers(ulong incarnation)
{
    /// <summary>How far behind the latest one a packet may be late.</summary>
    private const int Words = 64;

    private readonly ulong[] _seen = new ulong[Words];

    public ulong Incarnation => incarnation;

    /// <summary>The highest number; negative when there is none.</summary>
    public long Latest { get; private set; } = -1;

    public bool IsNew(long number) => number > Latest || (Latest - number < (Words - 1) * 64L && !IsSeen(number));

    public void Add(long number)
    {
        for (long next = Math.Max(Latest, number - (Words * 64L)) + 1; next <= number; next++)
        {
            _seen[next / 64 % Words] &= ~(1UL << (int)(next % 64));
        }
        Latest = Math.Max(Latest, number);
        _seen[number / 64 % Words] |= 1UL << (int)(number % 64);
    }

    public ReceivedNumbers Copy()
    {
        var copy = new ReceivedNumbers(incarnation) { Latest = Latest };
        _seen.CopyTo(copy._seen, 0);
        return copy;
    }

    /// <summary>The 64 numbers before the latest one, or before so many times 64 others; the nearest first.</summary>
    public ulong Before(int word)
    {
        ulong bits = 0;
        long from = Latest - 1 - (word * 64L);
        for (int i = 0; i < 64 && from - i >= 0; i++)
        {
            if (IsSeen(from - i))
            {
                bits |= 1UL << i;
            }
        }
        return bits;
    }

    private bool IsSeen(long number) => (_seen[number / 64 % Words] >> (int)(number % 64) & 1) != 0;
}

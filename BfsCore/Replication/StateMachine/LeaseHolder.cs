using BfsCore.Messages;

namespace BfsCore.Replication;

/// <summary>A client with a lease: what it may have kept, and what it was told of changes.</summary>
internal sealed class LeaseHolder(int client)
{
    /// <summary>In place of a part's number.</summary>
    public const int Everything = -1;

    private readonly ulong[] _promised = new ulong[TouchedParts.Count / 64];
    private readonly List<(long Number, int Part)> _told = [];

    public int Client { get; } = client;

    /// <summary>Another one when what was promised before counts no longer.</summary>
    public ulong Life { get; set; }

    /// <summary>When the lease began; it may have been renewed since.</summary>
    public long BeganMicros { get; private set; }

    /// <summary>When the lease ends. Beyond all bounds until the time is known at which it was renewed.</summary>
    public long UntilMicros { get; set; }

    /// <summary>Of the last LEASE, on the client's clock.</summary>
    public long AskedMicros { get; set; }

    /// <summary>Since when there is something that it has not taken note of.</summary>
    public long ToldMicros { get; set; }

    /// <summary>It took too long to take note of something: the lease ends when it ends.</summary>
    public bool IsSlow { get; set; }

    /// <summary>When to say again what it has not taken note of.</summary>
    public long ResendMicros { get; set; }

    /// <summary>Whether it has taken note of all that it was told.</summary>
    public bool KnowsAll => _told.Count == 0;

    /// <summary>What it has not taken note of begins with word that everything changed.</summary>
    public bool IsToldAll => _told.Count > 0 && _told[0].Part == Everything;

    /// <summary>The first change that it has not taken note of.</summary>
    public long FirstUnknown { get; private set; } = long.MaxValue;

    /// <summary>The last one.</summary>
    public long LastTold => KnowsAll ? 0 : _told[^1].Number;

    /// <summary>Nothing is promised or told yet.</summary>
    public void Begin(ulong life, long nowMicros)
    {
        (Life, FirstUnknown, IsSlow, BeganMicros) = (life, long.MaxValue, false, nowMicros);
        Array.Clear(_promised);
        _told.Clear();
    }

    public bool IsPromised(int part) => (_promised[part >> 6] >> part & 1) != 0;

    public void Promise(int part) => _promised[part >> 6] |= 1UL << part;

    public void PromiseAll() => Array.Fill(_promised, ulong.MaxValue);

    /// <summary>A part changed, or everything: it is told once, and may keep what it reads from then on.</summary>
    /// <param name="number">Grows with each change.</param>
    public void Tell(long number, int part)
    {
        if (part == Everything || _told.Count == Grant.MaxParts)
        {
            Array.Clear(_promised);
            _told.Clear();
            part = Everything;
        }
        else
        {
            _promised[part >> 6] &= ~(1UL << part);
        }
        _told.Add((number, part));
        FirstUnknown = Math.Min(FirstUnknown, number);
    }

    /// <summary>Writes a GRANT, except its MAC, with all invalidations that the client has not acknowledged.</summary>
    /// <returns>The message's size.</returns>
    public int WriteGrant(Span<byte> buffer, bool renews, ClientId client, ReplicaId replica)
    {
        int parts = IsToldAll ? 0 : _told.Count;
        int size = Grant.Write(buffer, IsToldAll, renews, AskedMicros, Life, LastTold, client, replica, parts);
        for (int i = 0; i < parts; i++)
        {
            Grant.WritePart(buffer, i, _told[i].Part);
        }
        return size;
    }

    /// <summary>All up to this change has reached the client.</summary>
    public void Knows(long number)
    {
        if (_told.RemoveAll(change => change.Number <= number) > 0)
        {
            FirstUnknown = KnowsAll ? long.MaxValue : _told[0].Number;
        }
    }
}

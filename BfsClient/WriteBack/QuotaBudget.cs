using BfsCore.FileProtocol;

namespace BfsClient.FileSystem;

/// <summary>
/// What limits leave to users and to directories, at least, while nobody else can change the drive. Who is close to a
/// limit waits for the replicas to say whether there is room; others do not.
/// </summary>
/// <param name="ask">Asks the replicas for a subject's limit when they know of all changes.</param>
/// <param name="nowMicros">A clock that never goes back.</param>
internal sealed class QuotaBudget(Func<ulong, ValueTask<QuotaEntry?>> ask, Func<long> nowMicros)
{
    private const int BlockBytes = 4096;

    /// <summary>What is left is asked for again after so long.</summary>
    private const long RefreshMicros = 100_000;

    /// <summary>More than anybody can take.</summary>
    private const long Unlimited = long.MaxValue / 4;

    private readonly Dictionary<ulong, Room> _budgets = [];
    private readonly Queue<(ulong Subject, Room Room)> _toRefresh = new();
    private readonly BackgroundWork _work = new();

    /// <summary>What is left to a subject, and what it has taken since the replicas were asked for that.</summary>
    private sealed class Room
    {
        public long Blocks { get; set; }
        public long Files { get; set; }
        public long TakenBlocks { get; set; }
        public long TakenFiles { get; set; }

        /// <summary>Below this it is time to ask again, as something may have been removed.</summary>
        public long FewBlocks { get; set; }
        public long FewFiles { get; set; }
        public bool IsAsked { get; set; }
        public long NotBeforeMicros { get; set; } = long.MinValue;

        public void Take(int files, long blocks)
        {
            (Files, Blocks) = (Files - files, Blocks - blocks);
            (TakenFiles, TakenBlocks) = (TakenFiles + files, TakenBlocks + blocks);
        }
    }

    /// <summary>There are limits on the drive.</summary>
    public bool AreSet { get; private set; }

    /// <summary>From now on nobody else changes the drive.</summary>
    public void Reset(bool areSet)
    {
        AreSet = areSet;
        _budgets.Clear();
    }

    /// <summary>Whether it is sure that a user or a tree may take so much more.</summary>
    public bool Allows(ulong subject, int files, long blocks)
    {
        if (!_budgets.TryGetValue(subject, out Room? room))
        {
            _budgets.Add(subject, room = new Room());
        }
        bool allows = (files == 0 || room.Files >= files) && (blocks == 0 || room.Blocks >= blocks);
        if ((!allows || room.Files < room.FewFiles || room.Blocks < room.FewBlocks) && !room.IsAsked
            && nowMicros() >= room.NotBeforeMicros)
        {
            room.IsAsked = true;
            _toRefresh.Enqueue((subject, room));
        }
        return allows;
    }

    /// <summary>
    /// Asks for what may have become more. All that was taken must be on its way: the answer takes its place.
    /// </summary>
    public void Refresh()
    {
        while (_toRefresh.TryDequeue(out (ulong Subject, Room Room) next))
        {
            _work.Start(RefreshAsync(next.Subject, next.Room));
        }
    }

    /// <summary>They take it, or may do so.</summary>
    public void Take(ulong subject, int files, long blocks)
    {
        if (_budgets.TryGetValue(subject, out Room? room))
        {
            room.Take(files, blocks);
        }
    }

    /// <summary>Somebody may take one file and so many blocks.</summary>
    public void TakeFromAll(long blocks)
    {
        foreach (Room room in _budgets.Values)
        {
            room.Take(files: 1, blocks);
        }
    }

    /// <summary>They get something, and nobody here knows how much that takes.</summary>
    public void Invalidate(ulong subject) => _budgets.Remove(subject);

    private async ValueTask RefreshAsync(ulong subject, Room room)
    {
        (room.TakenFiles, room.TakenBlocks) = (0, 0);
        QuotaEntry? answer = await ask(subject);
        (room.IsAsked, room.NotBeforeMicros) = (false, nowMicros() + RefreshMicros);
        if (answer is { } quota)
        {
            long files = LeftOf(quota.MostFiles, quota.Files);
            long blocks = LeftOf(quota.MostBytes / BlockBytes, quota.Bytes / BlockBytes);
            (room.FewFiles, room.FewBlocks) = (files / 2, blocks / 2);
            // What was taken since is there twice if the answer has it already: that does no harm.
            (room.Files, room.Blocks) = (files - room.TakenFiles, blocks - room.TakenBlocks);
        }
    }

    private static long LeftOf(ulong most, ulong taken) => most == 0 ? Unlimited : (long)most - (long)taken;
}

namespace BfsBench;

/// <summary>What the systems are called in figures, tables and options.</summary>
internal static class SystemNames
{
    public const string Bfs = "BFS";

    /// <summary>BFS itself keeps large files as copies of chunks. These keep them coded, and in pages.</summary>
    public const string BfsCoded = "BFS-coded", BfsPages = "BFS-pages";

    /// <summary>As with GlusterFS and CephFS, only the mount's link is bad.</summary>
    public const string BfsOneSite = "BFS-one-site", BfsCodedOneSite = "BFS-coded-one-site";

    /// <summary>BFS where each call waits for the replicas, as with other replicated file systems.</summary>
    public const string BfsSync = "BFS-sync";

    /// <summary>BFS that does without io_uring where the kernel offers it.</summary>
    public const string BfsNoRings = "BFS-nouring";

    /// <summary>Another build of BFS.</summary>
    public const string BfsEarlier = "BFS-earlier";

    /// <summary>BFS on three replicas that only crash.</summary>
    public const string CrashOnly = "crash-only";

    /// <summary>These two have "durability": "memory".</summary>
    public const string BfsMemory = "BFS-memory", CrashOnlyMemory = "crash-only-memory";

    /// <summary>BFS with "syncVotes": true.</summary>
    public const string SyncVotes = "syncVotes";

    /// <summary>These two have <see cref="SlowFlushes"/>.</summary>
    public const string BfsSlowDisk = "BFS-slow-disk", SyncVotesSlowDisk = "syncVotes-slow-disk";

    /// <summary>The kinds of <see cref="PrivateDirectory"/>.</summary>
    public const string Plain = "plain", Encrypted = "encrypted", Gocryptfs = "gocryptfs";

    public const string BfsPr = "BFS-PR";
    public const string BfsPk = "BFS-PK";
    public const string NoRep = "NO-REP";

    /// <summary>The <see cref="WriteFloor"/>, without and with encryption.</summary>
    public const string Floor = "floor", SealedFloor = "sealed floor";

    /// <summary>BFS on one host, beside one on several.</summary>
    public const string BfsLoopback = "BFS-loopback";
    public const string Local = "local";
    public const string PassThrough = "pass-through";
    public const string GlusterFs = "GlusterFS";
    public const string MooseFs = "MooseFS";
    public const string CephFs = "CephFS";

    /// <summary>The main systems; the others serve to explain the results.</summary>
    public static readonly string[] Compared = [Bfs, NoRep, GlusterFs];

    /// <summary>These are measured only if --systems names them.</summary>
    public static readonly string[] OnRequest = [BfsCoded, BfsPages, BfsOneSite, BfsCodedOneSite];

    public static readonly string[] Private = [Plain, Encrypted, Gocryptfs];

    private static readonly string[] Order =
    [
        Bfs, .. OnRequest, CrashOnly, BfsMemory, CrashOnlyMemory, SyncVotes, BfsSlowDisk, SyncVotesSlowDisk,
        BfsEarlier, BfsLoopback, BfsNoRings, BfsSync, BfsPr, BfsPk, NoRep, Floor, SealedFloor, Local, PassThrough,
        GlusterFs, MooseFs, CephFs, .. Private,
    ];

    /// <summary>The place of a system among others in tables and plots.</summary>
    public static int Rank(string system) => Array.IndexOf(Order, system) is var rank && rank < 0 ? Order.Length : rank;
}

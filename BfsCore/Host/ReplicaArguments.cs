using System.Globalization;

namespace BfsCore.Host;

internal enum Role
{
    /// <summary>The replica itself.</summary>
    Run,

    /// <summary>The holder of its private key.</summary>
    KeyHolder,

    /// <summary>Its recovery monitor, which starts the other two.</summary>
    Monitor,
}

/// <summary>The arguments of the replica's processes, as "bfs replica start" passes them.</summary>
/// <param name="Cluster">The cluster directory.</param>
internal sealed record ReplicaArguments(Role Role, string Cluster, ReplicaId Id)
{
    /// <summary>Exit code: the key holder has exited. The recovery monitor restarts both.</summary>
    public const int KeyHolderGone = 75;

    /// <summary>
    /// Exit code: the disk is full or failing. The recovery monitor restarts the replica when it can continue.
    /// </summary>
    public const int DiskFailed = 74;

    /// <summary>
    /// Exit code: this build does not support the protocol version in force, so the replica needs an upgrade.
    /// </summary>
    public const int Outdated = 76;

    /// <summary>Exit code: the replica has another address, and has saved its state.</summary>
    public const int Moved = 77;

    /// <summary>
    /// Exit code after an access to a mapped page that the disk cannot read; the runtime prints the location.
    /// </summary>
    public const int KilledByAbort = 128 + 6;
    public const int KilledByBus = 128 + 7;

    /// <summary>Exit code: a bug.</summary>
    public const int Failed = 70;

    public static string Usage(string program) => $"""
        Usage: {program} monitor --cluster DIR --id N --manifest DIGEST
               {program} keyholder --cluster DIR --id N
               {program} run --cluster DIR --id N [--recover] [--vote]

        The processes of replica N of the cluster whose directory is DIR. "bfs cluster start" and
        "bfs replica start N" start the recovery monitor in the background, from DIR/replica-N/monitor;
        it starts the key holder (keys/replica-N.key) and the replica (DIR/replica-N/program).

        monitor    takes commands on DIR/replica-N/monitor.sock until it is told to stop
        keyholder  serves the process that its standard input names ("replica PID")
        run        the replica, until SIGTERM or SIGINT; then it saves its state and its log

          --manifest DIGEST  the SHA-256 digest of the list of installed files
          --recover          begin with a recovery (proactive recovery, docs/operate/operating.md)
          --vote             vote again, though votes may be forgotten (docs/operate/operating.md)

        Exit codes: 0 stopped in order, 1 could not start or save, 2 wrong arguments,
        74 the disk is full or fails, 75 the key holder has gone,
        76 the other replicas use a later version.
        """;

    /// <summary>The expected digest of the manifest; null if none was given.</summary>
    public string? Manifest { get; init; }

    /// <summary>The replica starts with a recovery.</summary>
    public bool Recover { get; init; }

    /// <summary>The replica resumes voting, although it may have forgotten votes.</summary>
    public bool Vote { get; init; }

    /// <summary>Standard input and output are connected to the recovery monitor.</summary>
    public bool Monitored { get; init; }

    /// <param name="error">What is wrong with the arguments; empty when nothing is.</param>
    /// <returns>Null when there is an error, or when only help was asked for.</returns>
    public static ReplicaArguments? Parse(ReadOnlySpan<string> args, out string error)
    {
        error = "";
        if (args.ContainsAny("--help", "-h", "-?"))
        {
            return null;
        }
        if (args.Length == 0 || RoleOf(args[0]) is not { } role)
        {
            error = args.Length == 0 ? "which process? run, keyholder or monitor" : $"unknown command '{args[0]}'";
            return null;
        }
        (string? cluster, int id, string? manifest, bool recover, bool vote, bool monitored) =
            (null, -1, null, false, false, false);
        for (int i = 1; i < args.Length; i++)
        {
            if (role == Role.Run && args[i] is "--recover" or "--vote" or "--monitored")
            {
                recover |= args[i] == "--recover";
                vote |= args[i] == "--vote";
                monitored |= args[i] == "--monitored";
                continue;
            }
            if (args[i] is not ("--cluster" or "--id") && !(role == Role.Monitor && args[i] == "--manifest"))
            {
                error = $"unknown option '{args[i]}'";
                return null;
            }
            if (++i == args.Length)
            {
                error = $"{args[i - 1]} needs a value";
                return null;
            }
            if (args[i - 1] == "--cluster")
            {
                cluster = args[i];
            }
            else if (args[i - 1] == "--manifest")
            {
                manifest = args[i];
            }
            else if (!int.TryParse(args[i], NumberStyles.None, CultureInfo.InvariantCulture, out id))
            {
                error = $"--id needs a replica's number, not '{args[i]}'";
                return null;
            }
        }
        if (string.IsNullOrEmpty(cluster) || id < 0)
        {
            error = string.IsNullOrEmpty(cluster) ? "--cluster is missing" : "--id is missing";
            return null;
        }
        return new ReplicaArguments(role, cluster, new ReplicaId(id))
        {
            Manifest = manifest,
            Recover = recover,
            Vote = vote,
            Monitored = monitored
        };
    }

    private static Role? RoleOf(string command) => command switch
    {
        "run" => Role.Run,
        "keyholder" => Role.KeyHolder,
        "monitor" => Role.Monitor,
        _ => null,
    };
}

namespace BfsCore.Hosting;

/// <summary>
/// The layout of a cluster directory. A machine that runs only some replicas or clients has only their parts.
/// </summary>
/// <param name="path">The directory; made absolute.</param>
public sealed class ClusterDirectory(string path)
{
    /// <summary>The default directory: $BFS_HOME or ~/.bfs.</summary>
    public static string DefaultPath
    {
        get
        {
            string? home = Environment.GetEnvironmentVariable("BFS_HOME");
            return string.IsNullOrEmpty(home)
                ? System.IO.Path.Combine(Environment.GetFolderPath(Environment.SpecialFolder.UserProfile), ".bfs")
                : home;
        }
    }

    public string Path { get; } = System.IO.Path.TrimEndingDirectorySeparator(System.IO.Path.GetFullPath(path));

    public string ClusterFile => In("cluster.json");

    /// <summary>Where this machine's replicas listen, if not at their public addresses.</summary>
    internal string ListenFile => In("listen.json");

    /// <summary>Private keys of the replicas and clients of this machine.</summary>
    public string Keys => In("keys");

    /// <summary>The membership changes, one file each.</summary>
    public string Members => In("members");

    /// <summary>The proposals that this machine has made or signed, one file each.</summary>
    internal string Proposals => In("proposals");

    /// <summary>
    /// The administrator's private key, which signs membership changes. No machine of the cluster needs it.
    /// </summary>
    public string AdministratorKey => In("keys", "administrator.key");

    public string ReplicaKey(ReplicaId id) => In("keys", $"replica-{id.Value}.key");

    public string ClientKey(ClientId id) => In("keys", $"client-{id.Value}.key");

    /// <summary>The directory of one replica's files.</summary>
    public string Replica(ReplicaId id) => In($"replica-{id.Value}");

    /// <summary>The replica's text log.</summary>
    public string LogFile(ReplicaId id) => In($"replica-{id.Value}", "replica.log");

    /// <summary>Locked by the running replica.</summary>
    public string PidFile(ReplicaId id) => In($"replica-{id.Value}", "replica.pid");

    /// <summary>Locked by the replica's recovery monitor.</summary>
    public string MonitorLock(ReplicaId id) => In($"replica-{id.Value}", "monitor.pid");

    /// <summary>The recovery monitor's command socket.</summary>
    public string MonitorSocket(ReplicaId id) => In($"replica-{id.Value}", "monitor.sock");

    /// <summary>Locked by the replica's key holder.</summary>
    public string KeyHolderLock(ReplicaId id) => In($"replica-{id.Value}", "keyholder.pid");

    /// <summary>The socket on which the key holder serves the replica.</summary>
    public string KeyHolderSocket(ReplicaId id) => In($"replica-{id.Value}", "keyholder.sock");

    /// <summary>The records of recoveries, one line of JSON each.</summary>
    public string Recoveries(ReplicaId id) => In($"replica-{id.Value}", "recoveries.jsonl");

    /// <summary>Exists while a recovery is in progress, so that the next start resumes an interrupted one.</summary>
    public string RecoveryMark(ReplicaId id) => In($"replica-{id.Value}", "recovery.pending");

    /// <summary>Exists from the restore of an old state until the replica resumes voting.</summary>
    internal string RestoredMark(ReplicaId id) => In($"replica-{id.Value}", "restored");

    /// <summary>Says that the replica has had a state; outside its directory, which may be on another disk.</summary>
    internal string StartedMark(ReplicaId id) => In("started", $"{id.Value}");

    /// <summary>Damaged pages and program files, kept for analysis, and states that were set aside.</summary>
    public string Evidence(ReplicaId id) => In($"replica-{id.Value}", "evidence");

    /// <summary>Locked by the recovery monitor of this machine that recovers its replica.</summary>
    public string RecoveryLock => In("run", "recovery.lock");

    /// <summary>Locked by the command that starts replicas of this machine.</summary>
    public string StartLock => In("run", "start.lock");

    /// <summary>The replica's view, and the counters of the NEW-KEY messages that it accepted (pitfall 36).</summary>
    public string StableStore(ReplicaId id) => In($"replica-{id.Value}", "stable.store");

    /// <summary>The counter of the replica's own signatures.</summary>
    public string SignerCounter(ReplicaId id) => In($"replica-{id.Value}", "signer.counter");

    /// <summary>The directory of the files of this machine's clients.</summary>
    public string Clients => In("client");

    /// <summary>Locked by the relay that acts as this client.</summary>
    public string ClientLock(ClientId id) => In("client", $"{id.Value}.lock");

    /// <summary>The counter of the client's own signatures.</summary>
    public string SignerCounter(ClientId id) => In("client", $"{id.Value}.counter");

    /// <summary>The text log of this client's relay.</summary>
    public string RelayLog(ClientId id) => In("client", $"{id.Value}.log");

    /// <summary>Runtime files, which matter only while processes run.</summary>
    public string Run => In("run");

    private string In(params ReadOnlySpan<string> names) => System.IO.Path.Combine([Path, .. names]);
}

namespace BfsSoak.Faults;

/// <summary>
/// The faults and operations of a soak; docs/internals/soak.md describes them under these names, in lower case.
/// </summary>
internal enum Fault
{
    Primary,
    Kill,
    Stop,
    Pause,
    Cut,
    Power,
    Full,
    Relay,
    Recover,

    /// <summary>Recoveries by the monitors' schedule. They are observed, not injected.</summary>
    Watchdog,
    Replace,
    Add,
    Revoke,
    Evict,

    /// <summary>Two confined clients join one after the other, and the second gets the first one's place.</summary>
    Visit,

    /// <summary>A machine is cut off while it saves files, and another changes some of them.</summary>
    Offline,
    Config,
    Names,
    Restore,
    Wipe,

    /// <summary>Fragments of chunks are lost, damaged or torn, or all of chunks/ is lost.</summary>
    Fragment,

    /// <summary>A client attaches chunks that it has not stored, or has coded inconsistently.</summary>
    Forge,

    /// <summary>A large state transfer, and one interruption of it.</summary>
    Transfer,
    Clock,
    Intruder,
    Lie,
    Slow,
    Mtu,
    Address,
    Tcp,

    /// <summary>Part of the setup: it counts in an episode that hits a replica behind NAT.</summary>
    Nat,

    // Agreed operations.
    Rotate,
    Set,
    Move,
    Invite,
    Join,
    Resize,

    /// <summary>A new key for the encrypted drive, with or without "bfs rewrite".</summary>
    Rekey,

    // Snapshots, and commands that read a replica's directory.
    Snapshot,
    Delete,
    Schedule,
    Revert,
    Fsck,
    Rescue,

    // Mistakes, which must be refused or explained.
    Typo,
    Invalid,
    Second,
    Keys,
    Used,
    Mismatch,
    Timeout,
    Dry,
    Force,
}

internal static class FaultRules
{
    public static string Name(this Fault fault) => fault.ToString().ToLowerInvariant();

    /// <summary>The others last for the whole run.</summary>
    public static bool IsInjected(this Fault fault) => fault is not (Fault.Watchdog or Fault.Nat);

    /// <summary>Its targets may stop taking part. The others must not keep any replica from working.</summary>
    public static bool Impairs(this Fault fault) =>
        fault is not (Fault.Mtu or Fault.Address or Fault.Tcp or Fault.Fsck);

    public static bool UsesSnapshots(this Fault fault) =>
        fault is Fault.Snapshot or Fault.Delete or Fault.Schedule or Fault.Revert;

    /// <summary>It leaves a replica without its votes, or with old ones, which makes that one faulty.</summary>
    public static bool ErasesVotes(this Fault fault) =>
        fault is Fault.Replace or Fault.Join or Fault.Restore or Fault.Wipe;

    /// <summary>Its target may lack fragments that it has given receipts for, until it has repaired them.</summary>
    public static bool LosesFragments(this Fault fault) => fault is Fault.Fragment or Fault.Lie || fault.ErasesVotes();

    /// <summary>Its target may give others reason to accuse it.</summary>
    public static bool Misbehaves(this Fault fault) =>
        fault is Fault.Intruder or Fault.Lie or Fault.Restore or Fault.Wipe or Fault.Fragment;

    /// <summary>Its target lies, or denies votes that it has cast. No crash-only cluster tolerates that.</summary>
    public static bool IsByzantine(this Fault fault) => fault is Fault.Intruder or Fault.Lie or Fault.Restore;

    /// <summary>It cannot be injected while the drive is unavailable.</summary>
    public static bool NeedsQuorum(this Fault fault) =>
        fault is Fault.Replace or Fault.Join || fault.NeedsAll() || (fault.HitsNoReplica() && fault != Fault.Relay);

    /// <summary>It cannot be injected after a fault that impairs a replica.</summary>
    public static bool NeedsAll(this Fault fault) => fault is Fault.Primary or Fault.Restore or Fault.Lie or Fault.Move
        or Fault.Second or Fault.Timeout or Fault.Dry or Fault.Force or Fault.Rescue or Fault.Transfer;

    /// <summary>It has no targets: it leaves all replicas as it found them.</summary>
    public static bool HitsNoReplica(this Fault fault) => fault is Fault.Primary or Fault.Relay or Fault.Add
        or Fault.Revoke or Fault.Rotate or Fault.Set or Fault.Invite or Fault.Typo or Fault.Invalid or Fault.Keys
        or Fault.Used or Fault.Timeout or Fault.Dry or Fault.Force or Fault.Resize or Fault.Evict
        or Fault.Transfer or Fault.Forge or Fault.Visit or Fault.Offline or Fault.Rekey || fault.UsesSnapshots();

    /// <summary>Whether the two may be in one episode. BFS promises nothing with more than f faulty replicas.</summary>
    public static bool CombinesWith(this Fault one, Fault other) =>
        one != other && !(one.LosesFragments() && other.LosesFragments())
        && !(one.NeedsAll() && other.NeedsAll() && !one.HitsNoReplica() && !other.HitsNoReplica())
        && !one.Excludes(other) && !other.Excludes(one);

    private static bool Excludes(this Fault one, Fault other) => (one, other) is (Fault.Restore, Fault.Power)
        or (Fault.Lie, Fault.Intruder) or (Fault.Fragment, Fault.Fsck or Fault.Rescue)
        or (Fault.Forge, Fault.Rescue) or (Fault.Visit, Fault.Revert)
        or (Fault.Offline, Fault.Revert or Fault.Full or Fault.Clock);
}

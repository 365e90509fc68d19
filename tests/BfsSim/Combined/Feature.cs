namespace BfsSim.Combined;

/// <summary>A fault or an operation that a combined seed may enable.</summary>
internal enum Feature
{
    Liar,
    LyingClient,
    Partition,
    Crash,
    PartialPowerFailure,
    TotalPowerFailure,

    /// <summary>A replica does not return after a power failure.</summary>
    MissingReplica,

    /// <summary>A power failure takes what the disk had reported as synced.</summary>
    LyingDisk,
    LostDisk,
    FullDisk,
    Recovery,
    Replacement,

    /// <summary>A restricted client is added, and completes an operation.</summary>
    AddedClient,

    /// <summary>A client is revoked, and an operation of it is refused.</summary>
    RevokedClient,
    VersionSwitch,
    ClockJump,

    /// <summary>A client outlives a power failure of more than f replicas.</summary>
    SurvivingClient,
    AbsentClient,

    /// <summary>2f+1 replicas lose messages, then their power, and restart without the others.</summary>
    RackFailure,

    /// <summary>A replica moves. This feature and the following ones are the extended changes of version 8.</summary>
    AddressChange,
    SettingsChange,
    HandOver,
    OperatorOverride,

    /// <summary>A client or a replica's successor joins by invitation.</summary>
    Invitation,

    /// <summary>An invitation is withdrawn, or its acceptance races its expiry and its withdrawal.</summary>
    Withdrawal,

    /// <summary>A change with too few signatures, with retired keys, or by a void invitation.</summary>
    Forgery,

    /// <summary>A client writes back under a partial delegation while another has one. The seed enables it.</summary>
    PartialDelegation,

    /// <summary>A client requests a snapshot. This feature and the following ones need a larger drive.</summary>
    Snapshot,

    /// <summary>The replicas take a snapshot by the schedule that the administrators have signed.</summary>
    SnapshotSchedule,

    /// <summary>A snapshot is deleted by a signed command, or expires.</summary>
    SnapshotDeletion,
    Restore,
    Resize,

    /// <summary>A correct client completes a write of more than 62 KiB. The seed enables it.</summary>
    BulkWrite,

    /// <summary>A state transfer saves a partial state. It follows from the other features.</summary>
    PartialTransfer,

    /// <summary>A client writes a block in an encrypted directory. The seed enables it.</summary>
    Encryption,

    /// <summary>A correct client stores and attaches a chunk. The seed enables it.</summary>
    ChunkWrite,

    /// <summary>A place's next holder completes an operation. The seed enables it.</summary>
    ReusedPlace,

    /// <summary>An operation of a client that is confined to a directory is executed. The seed enables it.</summary>
    ConfinedClient,
}

/// <summary>A set of features.</summary>
internal sealed class FeatureSet
{
    private const Feature FirstExtended = Feature.AddressChange, LastExtended = Feature.Forgery;

    private long _bits;

    public static IReadOnlyList<Feature> All { get; } = Enum.GetValues<Feature>();

    public IEnumerable<Feature> Members => All.Where(Has);

    public bool IsFocused { get; private set; }

    public bool HasExtended => _bits >> (int)FirstExtended != 0;

    public bool HasSnapshots => _bits >> (int)Feature.Snapshot != 0;

    /// <summary>Swarm testing: a random subset, whose density varies too.</summary>
    public static FeatureSet Draw(SimRandom random)
    {
        var set = new FeatureSet();
        set.AddSome(Feature.Liar, FirstExtended - 1, random.Choose(200, 350, 500, 700), random);
        if (!set.Has(Feature.PartialPowerFailure)
            && (set.Has(Feature.MissingReplica) || set.Has(Feature.LyingDisk) || set.Has(Feature.SurvivingClient)))
        {
            set.Add(Feature.TotalPowerFailure);
        }
        return set;
    }

    /// <summary>
    /// Adds some extended changes, in two runs of three. They have a random stream of their own, so the other runs are
    /// the same as without them.
    /// </summary>
    public void DrawExtended(SimRandom random) =>
        AddSome(FirstExtended, LastExtended, random.Choose(0, 700, 1000), random);

    /// <summary>Adds snapshots and what goes with them, in one run of three, from another stream again.</summary>
    public void DrawSnapshots(SimRandom random) =>
        AddSome(Feature.Snapshot, Feature.Resize, random.Choose(0, 0, 850), random);

    /// <summary>Enables power failures, and leaves only what decides whether the replicas continue after one.</summary>
    public void FocusOnOutages()
    {
        IsFocused = true;
        Remove(Feature.LyingClient, Feature.FullDisk, Feature.AddedClient, Feature.RevokedClient, Feature.ClockJump,
            Feature.AbsentClient);
        Array.ForEach([Feature.PartialPowerFailure, Feature.MissingReplica, Feature.RackFailure], Add);
    }

    public bool Has(Feature feature) => (_bits >> (int)feature & 1) != 0;

    public void Add(Feature feature) => _bits |= 1L << (int)feature;

    public void Remove(params Feature[] features) => Array.ForEach(features, f => _bits &= ~(1L << (int)f));

    public override string ToString() => string.Join(", ", Members);

    private void AddSome(Feature first, Feature last, int perMille, SimRandom random)
    {
        foreach (Feature feature in All.Where(f => f >= first && f <= last && random.PerMille(perMille)))
        {
            Add(feature);
        }
    }
}

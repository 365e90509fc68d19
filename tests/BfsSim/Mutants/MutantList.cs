namespace BfsSim.Mutants;

/// <summary>
/// All mutants. Each takes one protection from the protocol; the sources themselves know nothing of it.
/// </summary>
public static partial class MutantList
{
    public static IReadOnlyList<Mutant> All =>
    [
        .. _agreement,
        .. _decisions.Select(m => m.Profile == SimProfiles.LiarName
            ? m with { Profile = SimProfiles.ConspiratorName } : m),
        .. _viewChanges,
        .. _authentication,
        .. _execution,
        .. _state,
        .. _liars,
        .. TimerMutants.All,
        .. _signatures.Select(m => m with { Profile = SimProfiles.SignedName }),
        .. _leases.Select(m => m with { Profile = SimProfiles.LeasesName }),
        .. _powerFailures.Select(m => m with { Profile = SimProfiles.PowerName }),
        .. _blackouts.Select(m => m with { Profile = SimProfiles.BlackoutName }),
        .. _combined.Select(m => m with { Profile = SimProfiles.CombinedName }),
        .. SnapshotMutants.All.Select(m => m with { Profile = SimProfiles.CombinedName }),
        .. BulkMutants.All.Select(m => m with { Profile = SimProfiles.BulkName }),
        .. ChunkMutants.All,
        .. TransferMutants.All,
        .. ConfinementMutants.All,
        .. EncryptionMutants.All,
        .. CrashOnlyMutants.All.Select(m => m with { Profile = SimProfiles.CrashOnlyName }),
        .. OutageMutants.All.Select(m => m with { Profile = SimProfiles.OutagesName, Stops = true }),
        .. HostMutants.All.Select(m => m with { Profile = SoakHunt.Profile, Seeds = 5 }),
        .. _restarts.Select(m => m with { Profile = SimProfiles.RestartsName }),
        .. _mounts.Select(m => m with { Profile = SimProfiles.MountsName, Stops = true }),
        .. _liveness.Select(m => m with { Profile = null, Stops = true, Seeds = 300 }),
    ];

    private static string Engine(string component) => $"BfsCore/Engine/{component}.cs";
}

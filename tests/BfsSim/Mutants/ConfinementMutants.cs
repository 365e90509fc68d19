namespace BfsSim.Mutants;

/// <summary>What keeps a confined client in its directory, and a place's holder apart from its predecessors.</summary>
internal static class ConfinementMutants
{
    private const string Confined = "file-protocol.md, Confined clients", Places = "membership.md, Places";
    private const string SnapshotTest =
        "ConfinedClientTests.A_snapshot_shows_its_directory_alone_and_is_not_its_to_take_or_restore";

    public static Mutant[] All { get; } =
    [
        new("confined-handle", "a handle outside a confined client's directory is stale", Confined,
            Snfsd("Access/HandleResolver"), "if (!IsVisible(number)) { return Errno.ESTALE; }", "")
        {
            Test = "ConfinedClientTests.No_link_rename_copy_or_lock_crosses_the_border",
        },
        new("confined-parent", "a confined client's directory is its own parent", Confined, Snfsd("Access/Confinement"),
            "Applies && (number == Top.Inode || directory.Nlink == 0) ? number : directory.Parent", "directory.Parent")
        {
            Test = "ConfinedClientTests.Its_directory_is_its_root_and_its_own_parent",
        },
        new("confined-snapshot", "a client is confined in snapshots too", Confined, Snfsd("Snapshots/SnapshotReads"),
            "handles.BeginRequest(op, caller);", "")
        {
            Test = SnapshotTest,
        },
        new("confined-restore", "a confined client neither takes nor restores snapshots", Confined,
            Snfsd("Access/Caller"), "&& !Confinement.Applies", "")
        {
            Test = SnapshotTest,
        },
        new("place-registration", "a registration names the next generation, so its replay admits nobody",
            "membership.md, The registry", "BfsCore/Model/Configuration/RegistrationRequest.cs",
            "Record == Registration.Guest(",
            "(Record with { Generation = place.Generation + 1 }) == Registration.Guest(")
        {
            Test = "RegistryTests.A_replayed_request_does_not_admit_a_guest_that_has_lapsed",
        },
        new("place-keys", "a place's next holder ends the keys of its predecessor", Places,
            "BfsCore/Engine/Core/Peers.cs", "keys.Replace(was, now);", "")
        {
            Test = "ReusedPlaceTests.The_replicas_discard_the_session_keys_of_the_previous_holder",
        },
        new("place-new-key", "a NEW-KEY counts only with the mark of the place's present holder", Places,
            "BfsCore/Messages/Authentication/ReplicaKeys.cs",
            "!(IsOfHolder(index - config.N, message.Session) && IsOfHolder(index - config.N, message.Counter))",
            "false")
        {
            Test = "ReusedPlaceTests.A_NEW_KEY_of_an_earlier_generation_is_refused_even_under_the_same_public_key",
        },
        new("place-forget", "a place's next holder inherits no locks, orphans or delegation", Places,
            "BfsCore/Engine/ReplicatedState/StateMachine.cs", "service.Forget(ContextOf(admitted.Id, rights: null));",
            "")
        {
            Test = "ReusedPlaceTests.The_service_is_told_to_forget_the_previous_holder",
        },
    ];

    private static string Snfsd(string component) => $"BfsReplica/FileService/{component}.cs";
}

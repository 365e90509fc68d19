namespace BfsSim.Mutants;

/// <summary>Execution, replies, read-only operations.</summary>
public static partial class MutantList
{
    private const string ClientFile = "BfsCore/Client/RequestSender.cs";
    private const string ClientRepliesFile = "BfsCore/Client/ReplyCollector.cs";

    private static readonly Mutant[] _execution =
    [
        new("exactly-once", "a request that was executed is not executed again", "§2.3.3",
            Engine("Execution/RequestExecutor"),
            "machine.Replies.Compare(requester, request.Slot, request.Session, request.Timestamp) <= 0",
            "request.Timestamp == 0"),
        new("rollback", "a tentative execution is undone when the new view chose otherwise", "§5.1.2, pitfall 26",
            Engine("Execution/BatchExecutor"),
            "machine.RollBack(machine.LastCheckpointThrough(machine.LastCommitted, core.Marks.Stable));", "")
        {
            Test = "ViewChangeTests.A_tentative_execution_is_undone_if_the_new_view_has_another_batch_at_its_number",
        },
        new("rollback-service", "a rollback tells the service, which drops what it derived from the state",
            "§5.1.2, pitfall 26", Engine("ReplicatedState/StateMachine"), "pages.RollbackTo(checkpoint); if (IsWhole)",
            "pages.RollbackTo(checkpoint); if (IsWhole && Diverged)")
        {
            Test = "DerivedStateTests.A_rollback_makes_the_service_read_its_state_again",
        },
        new("rollback-needed", "a tentative execution stays only if the new view chose it", "§5.1.2",
            Engine("Views/HistoryRollback"),
            "!newView.Decides(machine.LastExecuted, core.Log.Find(machine.LastExecuted)?.Digest ?? default)",
            "(machine.LastExecuted <= newView.Checkpoint || machine.LastExecuted > newView.Checkpoint + "
                + "newView.BatchCount)")
        {
            Test = "ViewChangeTests.A_tentative_execution_is_undone_if_the_new_view_has_another_batch_at_its_number",
        },
        new("tentative-view", "tentative replies make a certificate only if they are of one view", "§5.1.2",
            "BfsCore/Client/ClientSlot.cs",
            "WhoHas(_views[replica], _views, InStateOf(replica))", "InStateOf(replica)")
        {
            Profile = SimProfiles.LeaverName,
        },
        new("tentative-one", "a batch is executed tentatively only when all before it have committed", "§5.1.2",
            Engine("Execution/BatchExecutor"), "is not { Committed: true } executed",
            "is not { Prepared: true } executed"),
        new("checkpoint-tentative", "a checkpoint is announced only when its batch has committed",
            "§5.1.2, pitfall 27", Engine("Execution/BatchExecutor"), "checkpoints.Take(entry.Seq);",
            "checkpoints.Take(entry.Seq); checkpoints.Announce(entry.Seq);")
        {
            Test = "StateTransferTests.A_tentative_checkpoint_does_not_count_towards_f_plus_one_announcements",
        },
        new("read-tentative", "a reply from a state whose last batch has not committed says so", "§5.1.3",
            Engine("Clients/ReadOnlyRequests"), "bool tentative = machine.IsTentative;",
            "bool tentative = machine.LastExecuted < machine.LastCommitted;")
        {
            Profile = SimProfiles.ReaderName,
        },
        new("read-state", "tentative replies to a read make a certificate only if they are of one state", "§5.1.3",
            "BfsCore/Client/ClientSlot.cs",
            "_views, InStateOf(replica)", "_views, ReadOnly ? Answered : InStateOf(replica)")
        {
            Profile = SimProfiles.ReaderName,
        },
        new("read-floor", "a read does not see less than was executed here before a rollback or a restart", "§5.1.3",
            Engine("Clients/ReadOnlyRequests"), "machine.LastExecuted >= machine.ReadsFrom &&", "")
        {
            Seeds = 3000,
            Profile = SimProfiles.ReaderName,
        },
        new("read-only-guard", "what is asked as read-only must be read-only by the service's word", "§5.1.3",
            Engine("Clients/ReadOnlyRequests"), "|| !machine.IsReadOnly(request))",
            "|| request.Operation.Length == 0)"),
        new("read-quorum", "a read-only result has 2f+1 equal replies (f+1)", "§5.1.3, pitfall 14", ClientRepliesFile,
            "PopCount(agreeing) >= _config.Quorum",
            "PopCount(agreeing) >= (slot.ReadOnly ? _config.WeakQuorum : _config.Quorum)")
        {
            Profile = SimProfiles.ReaderName,
        },
        new("known-digest", "the tree's digest of a page that was modified since the checkpoint is not used for what "
            + "is read", "§5.1.1, §5.3.1", "BfsCore/State/PagedState.cs",
            "return !_epoch.NeedsHashing(page);", "return page >= 0;") { Profile = SimProfiles.FilesName },
        new("reply-quorum", "a tentative result has 2f+1 equal replies (f+1)", "§5.1.2", ClientRepliesFile,
            "PopCount(agreeing) >= _config.Quorum",
            "PopCount(agreeing) >= (slot.ReadOnly ? _config.Quorum : "
            + "_config.WeakQuorum)") { Profile = SimProfiles.ConspiratorName },
        new("reply-one", "a final result has f+1 equal replies while reads are ordered (one)", "§2.3.2",
            ClientRepliesFile,
            "PopCount(final) >= _quorums.Confirming", "PopCount(final) >= 1"),
        new("reply-mixed", "while the read-only path is on, every result has 2f+1 replies", "§5.1.3, pitfall 14",
            ClientRepliesFile,
            "_config.ReadOnlyOptimization ? 0 : slot.WhoSaidFinally", "slot.WhoSaidFinally"),
        new("own-disk", "a durable result is on the disks of all, or a quorum knows that it is safe", "§4.2",
            "BfsCore/Client/ClientSlot.cs", "PopCount(alike & ~_onOwnDisk)", "PopCount(alike)")
        {
            Test = "ClientSlotTests.A_durable_result_is_on_each_disk_in_one_view_or_known_to_be_safe_by_a_quorum",
        },
    ];
}

namespace BfsSim.Mutants;

/// <summary>What keeps the caches and locks of several mounts coherent.</summary>
public static partial class MutantList
{
    private const string CacheFiles = "BfsClient/Mount/Cache/", WriteBackFiles = "BfsClient/Mount/WriteBack/",
        VfsFiles = "BfsClient/Mount/Vfs/", FuseFiles = "BfsClient/Mount/Fuse/",
        ServiceFiles = "BfsReplica/FileService/";

    private const string LockGuarantee = "using.md, Several machines", OpenGuarantee = "using.md, close-to-open",
        KeptGuarantee = "client-cache.md, Power failures", ConflictGuarantee = "semantics.md, Conflicts";

    private static readonly Mutant[] _mounts =
    [
        new("lock-keeps-pages", "a lock invalidates the kernel's pages, not only attributes", LockGuarantee,
            $"{FuseFiles}LockRequests.cs",
            "await pages.RefreshAsync(file, await files.RevalidateAsync(file, request));",
            "files.Events.StaleAttributes.Post(file.Handle);"),
        new("lock-does-not-wait", "a lock returns when the kernel has dropped the pages", LockGuarantee,
            $"{FuseFiles}KernelPages.cs", "await invalidate(file, minSize);",
            "_ = invalidate(file, minSize).AsTask(); await Task.CompletedTask;"),
        new("size-not-extended", "locks and opens raise the size that the kernel has cached", LockGuarantee,
            $"{FuseFiles}KernelPages.cs", "await invalidate(file, minSize);", "await invalidate(file, 0);")
        {
            Test = "KernelPagesTests.Attributes_that_the_kernel_was_sent_do_not_replace_the_invalidation",
        },
        new("reply-raises-size", "an open file grows only after its padded page is gone", "client-cache.md",
            $"{FuseFiles}KernelPages.cs", "WouldExtend(reply.Value) ?", "reply.Failed ?"),
        new("direct-write-keeps-pages", "pages that were read during a direct write are dropped", "client-cache.md",
            $"{FuseFiles}DataRequests.cs", "await pages.AfterDirectWriteAsync(file);", "")
        {
            Test = "OtherWriterTests.An_append_drops_the_pages_only_if_a_program_has_read_some_since_the_last",
        },
        new("shared-file-uses-pages", "a file that has another writer bypasses the kernel's pages", "client-cache.md",
            $"{FuseFiles}OpenRequests.cs", "writers.AreActive(file)", "(writers.AreActive(file) && file.Appends)"),
        new("extensions-overtake", "writes that extend a file execute in order", "client-cache.md",
            $"{WriteBackFiles}WriteOrder.cs", "write.MinSizeBytes = SizeBefore(turn);", ""),
        new("overtaken-read", "a short read is repeated if the file has grown meanwhile", "client-cache.md",
            $"{FuseFiles}DataRequests.cs", "attempt == MaxReadAttempts", "attempt <= MaxReadAttempts")
        {
            Test = "GrowingFileTests.A_read_of_the_last_page_includes_an_append_that_has_overtaken_it",
        },
        new("endless-read", "appends cannot hold a reader for ever", "client-cache.md",
            $"{FuseFiles}DataRequests.cs", "request.Abandoned || attempt == MaxReadAttempts", "request.Abandoned")
        {
            Test = "GrowingFileTests.A_read_ends_although_appends_keep_overtaking_it",
        },
        new("unlock-keeps-dirty-pages", "an unlock writes mapped pages back", LockGuarantee,
            $"{FuseFiles}LockRequests.cs", "await files.BeforeUnlockAsync(file, wanted.Owner);", ""),
        new("old-content", "after an open or a lock, content counts only if it is confirmed", OpenGuarantee,
            $"{CacheFiles}CachedInode.cs", "_revalidatedSerial = validity.Serial;", "_revalidatedSerial = 0;")
        {
            Test = "KernelPagesTests.A_lock_shows_what_another_mount_wrote_between_two_writes_of_this_one",
        },
        new("inexact-content", "an open does not fill pages from content that may lack others' writes", OpenGuarantee,
            $"{CacheFiles}CachedData.cs", "MayLackWrites |= !IsExact;", "")
        {
            Test = "KernelPagesTests.An_open_shows_the_writes_of_both_mounts_that_overtook_it",
        },
        new("open-trusts-names", "an open checks the cached names that led to the file", OpenGuarantee,
            $"{FuseFiles}KernelDentries.cs", "_now < entry.CachedUntil && !IsLeased(entry)", "_now < 0"),
        new("names-expire-in-a-stall", "cached names are checked however long a call has waited", OpenGuarantee,
            $"{FuseFiles}PathResolver.cs", "!_activeAtTick.Any(unique => requests.Find(unique) is not null)",
            "_activeAtTick.Length >= 0"),
        new("repeat-not-recognized", "a call that is repeated after ESTALE succeeds", OpenGuarantee,
            $"{FuseFiles}PathResolver.cs", "Retries.Fails(request.Caller.Pid, request.Node.Packed, request.Opcode);",
            ""),
        new("repeat-expires-in-a-queue", "a repeated call may wait for a directory's lock", OpenGuarantee,
            $"{FuseFiles}PathResolver.cs", "isBusy: active.Length > 0", "isBusy: false")
        {
            Test = "KernelDentriesTests.A_repeated_link_may_wait_for_the_lock_of_a_busy_directory",
        },
        new("link-target-not-kept", "a repeated call can follow a link that was swapped again", OpenGuarantee,
            $"{FuseFiles}PathResolver.cs", "found.Value, target, pinned);", "found.Value, null, pinned);")
        {
            Test = "KernelDentriesTests.A_repeated_call_follows_a_symbolic_link_that_is_replaced_again",
        },
        new("open-crosses-own-removal", "an open waits for this mount's removals in flight", "using.md, Errors",
            $"{VfsFiles}OpenOperations.cs", "removals.MayFree(open.Handle) ?", "removals.Ended < 0 ?"),
        new("repeat-not-pinned", "a repeated open can use a file that this mount has replaced again", OpenGuarantee,
            $"{FuseFiles}PathResolver.cs", "(found.Value.Mode & ModeBits.TypeMask) == ModeBits.Regular",
            "attempt < 0")
        {
            Test = "RepeatedPathTests.A_repeated_open_succeeds_although_its_own_mount_replaces_the_file_again",
        },
        new("prefetch-twice", "a file with two names is prefetched once", "client-cache.md, Reads under a lease",
            $"{VfsFiles}Prefetcher.cs", "=> _inFlight.TryAdd(file.Packed, new Latch());",
            "{ _inFlight.Add(file.Packed, new Latch()); return true; }")
        {
            Test = "PrefetchTests.A_file_with_several_names_is_prefetched_once",
        },
        new("create-no-heartbeat", "a mount that only creates files renews them and their locks", LockGuarantee,
            $"{VfsFiles}OpenOperations.cs", "await heartbeat.EnsureAsync(); long? epoch", "long? epoch")
        {
            Also = ($"{VfsFiles}OpenOperations.cs", "heartbeat.Start();", ""),
            Test = "HeldLocksTests.A_lock_on_a_file_that_a_quiet_mount_has_created_is_renewed",
        },
        new("locks-not-renewed", "locks are renewed", LockGuarantee, $"{VfsFiles}Heartbeat.cs",
            "work.Start(locks.RenewAllAsync());", "")
        {
            Test = "HeldLocksTests.A_lock_on_a_file_that_a_quiet_mount_has_created_is_renewed",
        },
        new("renewal-behind-queue", "a renewal does not wait for queued mutations", LockGuarantee,
            $"{WriteBackFiles}LockLeases.cs", "if (locked.IsLost || locked.Sent.Held.Count == 0)",
            "if (locked.IsLost || locked.Sent.Held.Count == 0 || !rpc.IsFlushedFor(inode.Handle))")
        {
            Test = "CongestedLockTests.A_lock_outlasts_the_queued_writes_to_its_file",
        },
        new("no-heartbeat-with-delegation", "the holder of the delegation keeps its removed files open",
            "using.md, Errors", $"{VfsFiles}Heartbeat.cs",
            "if (open.All.Any(NeedsHeartbeats))",
            "if (leases.HoldsDrive) { Start(); } else if (open.All.Any(NeedsHeartbeats))")
        {
            Test = "HeldLocksTests.A_file_that_another_mount_removed_stays_while_this_one_holds_the_delegation",
        },
        new("undo-overtakes-restart", "an interrupted lock is undone before the call is restarted", LockGuarantee,
            $"{FuseFiles}SignalWatch.cs", "AbandonSignalled(isOverdue: false);",
            "AbandonSignalled(isOverdue: true);")
        {
            Also = ($"{VfsFiles}LockManager.cs", "await leases.ReleaseAsync(inode, before);",
                "work.Start(new ValueTask(ReleaseAsync(inode, wanted with { Kind = LockKind.None }).AsTask()));"),
        },
        new("signal-ends-unlock", "a signal does not end an unlock", "using.md, Errors",
            $"{FuseFiles}SignalWatch.cs", "AbandonSignalled(isOverdue: false);",
            "AbandonSignalled(isOverdue: true);")
        {
            Also = ($"{VfsFiles}LockManager.cs", "waits && !locked.Locks.IsWeakenedBy(wanted)", "waits"),
        },
        new("writes-carry-no-token", "writes under a lock carry its fencing token", LockGuarantee,
            $"{WriteBackFiles}LockLeases.cs", "mutation.Fence = locked.WriteFence;",
            "mutation.Fence = default;")
        {
            Test = "FencingTests.A_change_that_arrives_before_the_mount_knows_of_the_loss_is_refused",
        },
        new("expired-lock-cached", "a write under an overdue lock is not read from the cache", LockGuarantee,
            $"{VfsFiles}DataOperations.cs", "cache.Data.Invalidate(inode.Cached);", "")
        {
            Test = "FencingTests.A_write_under_an_expired_lock_is_not_read_from_the_cache",
        },
        new("lost-lock-not-fenced", "replicas refuse the token of a lost lock", LockGuarantee,
            $"{ServiceFiles}Operations/LockOperations.cs", "fence.Serial == 0", "fence.Serial >= 0")
        {
            Test = "FencingTests.A_change_that_arrives_before_the_mount_knows_of_the_loss_is_refused",
        },
        new("loss-only-logged", "a file stays fenced until its lost locks are released", LockGuarantee,
            $"{WriteBackFiles}LockLeases.cs", "(locked.Locks.Held.Count > 0, false, false)", "(false, false, false)")
        {
            Test = "FencingTests.The_file_is_fenced_on_that_mount_until_the_holder_unlocks_or_closes",
        },
        new("late-change-ignores-locks", "late changes carry the token of a lock that was never sent",
            LockGuarantee, $"{WriteBackFiles}MutationBatch.cs", "queued.Mutation.Write(ref writer);",
            "if (queued.Mutation.Fence.Serial == 0) { queued.Mutation.Fence = default; } "
            + "queued.Mutation.Write(ref writer);")
        {
            Test = "FencingTests.The_loss_of_an_unsent_lock_fences_its_holder",
        },
        new("reader-leaves-no-trace", "an unsent lock is lost to a mount that locks the file and only reads",
            LockGuarantee, $"{ServiceFiles}Storage/Inode.cs",
            "(LockedBy == 0 || LockedBy == client + 1)", "client >= 0")
        {
            Test = "FencingTests.An_unsent_lock_is_lost_to_a_mount_that_only_reads_and_unlocks_again",
        },
        new("unlock-keeps-queued-writes", "an unlock waits for the file's writes", LockGuarantee,
            $"{VfsFiles}LockManager.cs", "await writes.FlushAsync(inode); bool wasLost", "bool wasLost"),
        new("old-lock-stays-local", "a lock that was granted under the delegation reaches the replicas in a second",
            LockGuarantee, $"{VfsFiles}LockRenewer.cs", "after(s_maxUnsentTime, SendUnsent);",
            "after(s_maxUnsentTime * 1000, SendUnsent);")
        {
            Test = "FencingTests.A_lock_held_for_a_second_outlasts_the_delegation",
        },
        new("grant-keeps-caches", "granting an inode invalidates it on other mounts", OpenGuarantee,
            $"{ServiceFiles}Operations/PartialDelegations.cs", "volume.Touched?.ChangeObject(handle.Inode);", "")
        {
            Test = "PartialDelegationTests.Holders_work_side_by_side_and_own_what_they_create",
        },
        new("footprint-omits-entry", "a lookup recalls the file that it finds", OpenGuarantee,
            $"{ServiceFiles}Operations/Footprint.cs", "_inodes.Add(named);", "")
        {
            Test = "PartialDelegationTests.A_hard_link_leads_to_the_holder_from_any_directory",
        },
        new("recalled-stays-held", "a mount predicts nothing on what it has returned", OpenGuarantee,
            $"{WriteBackFiles}DelegationExtent.cs", "_held.NoteRecalled(file);", "")
        {
            Test = "PartialHolderTests.A_reader_sees_unsent_changes_and_the_writer_keeps_the_rest",
        },
        new("ended-stays-held", "a new partial delegation begins without the inodes of the last", OpenGuarantee,
            $"{WriteBackFiles}DelegationExtent.cs", "_held.Clear();", "")
        {
            Test = "PartialHolderTests.A_new_delegation_does_not_cover_the_files_of_the_last",
        },
        new("refused-counts-as-held", "a mount holds only the inodes that were granted", OpenGuarantee,
            $"{WriteBackFiles}DelegationExtent.cs", "grant.Granted[i] != 0", "grant.Granted[i] >= 0"),
        new("predicts-any-file", "only changes of held files are predicted", OpenGuarantee,
            $"{WriteBackFiles}Predictor.cs", "out attributes) && IsExclusive(handle)", "out attributes)")
        {
            Test = "PartialHolderTests.A_write_to_a_file_that_is_not_held_is_visible_elsewhere_after_the_close",
        },
        new("predicts-any-directory", "only changes of held directories are predicted", OpenGuarantee,
            $"{WriteBackFiles}Predictor.cs", "IsExclusive(handle) && !IsProtected(attributes) && cred",
            "!IsProtected(attributes) && cred")
        {
            Test = "PartialHolderTests.Only_one_mount_creates_a_name_in_a_directory_that_is_not_held",
        },
        new("predicts-beside-removal", "a file is not predicted while its removal is in flight", "using.md, Errors",
            $"{WriteBackFiles}DirectMutations.cs", " || _named.Contains(file)", "")
        {
            Test = "PartialHolderTests.A_change_of_a_held_file_is_not_predicted_while_its_removal_is_in_flight",
        },
        new("inherits-across-return", "a file is held only if its directory was throughout its creation",
            OpenGuarantee, $"{WriteBackFiles}Delegation.cs",
            "&& epoch is not null && epoch == EpochOf(mutation.File)", "&& epoch is not null")
        {
            Test = "HolderCreationTests.The_new_file_is_not_held_if_the_directory_s_return_overtakes_the_creation",
        },
        new("return-keeps-locks-local", "locks reach the replicas before their files are returned", LockGuarantee,
            $"{VfsFiles}LockRenewer.cs", "await SendAsync(l => l.IsUnsent);", "")
        {
            Test = "PartialHolderTests.A_local_lock_reaches_the_replicas_before_another_mount_has_the_file",
        },
        new("undone-changes-not-noticed", "no operation executes while the replicas lack a mount's changes",
            KeptGuarantee, $"{WriteBackFiles}DurableInvoker.cs", "Write(operation.Span, count, counted)",
            "Write(operation.Span, kept.First, counted)"),
        new("direct-change-not-durable", "a change outside the queue is durable before its reply", KeptGuarantee,
            $"{WriteBackFiles}DurableInvoker.cs", "op is FileOp.Statfs or FileOp.Reserve",
            "op != FileOp.CountChanges"),
        new("impatient-recall", "a recall waits for 10 s of silence, not for 2 s", OpenGuarantee,
            $"{ServiceFiles}Operations/RecallDeadline.cs", "now - heard >= SilenceNanos",
            "now - recalled >= FixedNanos"),
        new("conflicting-write-dropped", "a late write that conflicts goes to a conflict file", ConflictGuarantee,
            $"{WriteBackFiles}ConflictResolver.cs", "if (change.Before.IsNameless)",
            "if (change.Before.IsNameless || change.ChangesContent)"),
        new("conflicting-name-dropped", "a late creation or rename that conflicts gets another name",
            ConflictGuarantee, $"{WriteBackFiles}ConflictResolver.cs", "change.Target = place;",
            "change.IsVoid = true;"),
        new("unmount-saves-nothing", "an unmount saves its undelivered changes for the next mount", ConflictGuarantee,
            $"{WriteBackFiles}LateDelivery.cs", "store?.Write(saved);", ""),
        new("eviction-does-not-fence", "the replicas refuse an evicted mount", "file-protocol.md",
            "BfsReplica/FileService/Sessions/EndedSessions.cs",
            "=> volume.Super.Evicted.Contains(client);", "=> client < 0;")
        {
            Test = "EndingTests.An_evicted_client_can_recall_the_drive_in_order_to_mount_again",
        },
    ];
}

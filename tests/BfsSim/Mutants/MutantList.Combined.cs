namespace BfsSim.Mutants;

/// <summary>What keeps acknowledged data where faults and operations coincide.</summary>
public static partial class MutantList
{
    private static readonly Mutant[] _combined =
    [
        new("replay-members", "execution follows the members that the state names, on every path",
            "membership.md, Members", Engine("StateMachine/StateMachine"), "members.Follow(Replies.Members.Digest);",
            ""),
        new("members-missing", "execution waits for a member change that the state names", "membership.md, Members",
            Engine("StateMachine/StateMachine"), "IsWhole && members.Missing.IsZero", "IsWhole"),
        new("members-durable", "a member change is confirmed only when it is durable", "membership.md, Members",
            Engine("SystemOperations/MemberConfirmation"), "seq <= machine.LastCommitted && seq <= disk.Durable",
            "seq <= machine.LastCommitted && disk is not null"),
        new("retired-request", "a retired key's request is not executed for the successor", "membership.md, Members",
            Engine("StateMachine/StateMachine"), "_version < ProtocolFeatures.Incarnations ||", "true ||")
        {
            Stops = true,
        },
        new("member-queued", "a state transfer drops the replicas' queued requests", "membership.md, Members",
            Engine("Checkpoints/StateInstaller"), "pending.Remove(pending.Of(new ReplicaId(i)));", "")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("replica-chain", "a replica that missed replacements follows the signed chain", "membership.md, Members",
            Engine("SystemOperations/MemberConfirmation"),
            "_follower.Hear(answer, seeksSurvivor ? rollCall : null, core.NowMicros)", "[]")
        {
            Stops = true,
        },
        new("client-chain", "so does a client", "membership.md, Members", "BfsCore/Client/ClientMembers.cs",
            "_chain.Advance(nowMicros)", "Array.Empty<MemberChange>()")
        {
            Stops = true,
        },
        new("change-threshold", "a change needs enough signatures", "membership.md, Who signs",
            "BfsCore/Model/Configuration/Refusal.cs", "change.Signatures.Count >= signers.Needed ? null",
            "change.Signatures.Count > 0 ? null"),
        new("change-retired", "a hand-over retires the founding administrator's key", "membership.md, Who signs",
            "BfsCore/Model/Configuration/Authority.cs",
            "Administrators = change.Kind == ChangeKind.Administrators ? change.Administrators : Administrators,", ""),
        new("invitation-expiry", "an acceptance that is ordered after its expiry does nothing",
            "membership.md, Who signs", Engine("SystemOperations/MemberOperation"),
            "change.IsTooLateAt(timeNanos)", "change.IsTooLateAt(long.MinValue)"),
        new("invitation-once", "an invitation ends when it is used or withdrawn", "membership.md, Who signs",
            "BfsCore/Model/Configuration/Authority.cs",
            "_ => [.. Invitations.Where(other => other.Principal != change.Principal)", "_ => [.. Invitations"),
        new("replica-moved", "replicas send to the address that a replica has moved to", "membership.md, Members",
            Engine("Core/Peers"), "network.Move(moved.Id, moved.Host, moved.Port);", "")
        {
            Stops = true,
        },
        new("client-address", "a client's address is not the one that its NEW-KEY came from first",
            "transport.md, Between machines", "BfsCore/Messages/Authentication/ReplicaKeys.cs",
            "serial > _addressSerial[clientIndex]", "false")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("key-asked", "a forwarded request does not use up its client's KEY-REQUEST",
            "transport.md, Between machines", "BfsCore/Messages/Authentication/ReplicaKeys.cs",
            "|| source != _askedAt[index - config.N]", "")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("loss-report", "a client is told of operations that a power failure undid",
            "durability.md, After a power failure", ClientRepliesFile, "OperationsLost?.Invoke();", ""),
        new("loss-result", "also of those that were executed again with another result",
            "durability.md, After a power failure", "BfsCore/Messages/Verifier.cs", "result.Write(digest);",
            "digest.Clear();")
        {
            Seeds = 5000,
        },
        new("loss-held", "a durable result waits until a loss is ruled out", "durability.md, After a power failure",
            ClientRepliesFile, "slot.Kind == RequestKind.Durable && !_losses.IsSettled", "false")
        {
            Seeds = 5000,
        },
        new("handle-reuse", "file handles are not reused after a power failure", "durability.md, After a power failure",
            "BfsReplica/Snfsd/Files/InodeFactory.cs", "volume.ChangeSuper().Generations.Next(caller)",
            "volume.ChangeSuper().NextGeneration++"),
        new("blank-restart", "blank replicas take no part in a cold restart", "durability.md, After a power failure",
            Engine("Restart/LogReplay"), "if (blank || records == 0) { core.Mode.BecomeBlank(); }",
            "core.Mode.ResumeVoting(); core.Mode.StopVoting();"),
        new("recovery-restart", "a recovering replica leaves its view in a cold restart",
            "durability.md, After a power failure", Engine("Recovery/Rejoin"), "bool firstStart =",
            "bool firstStart = core.Mode.IsEstimating ||")
        {
            Stops = true,
        },
        new("silent-restart", "a replica that was silent already joins a cold restart",
            "durability.md, After a power failure", Engine("Recovery/Rejoin"),
            "!core.Mode.IsVoting && IsQuorumLost(others)",
            "!core.Mode.IsVoting && !queries.HasBound && IsQuorumLost(others)")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("survivor-undo", "a replica that kept its power undoes what a cold restart dropped",
            "durability.md, After a power failure", Engine("ViewChange/ViewEntry"), "rollback.UndoCommitted(newView);",
            "")
        {
            Seeds = 5000,
        },
        new("learned-named", "a VIEW-CHANGE names all executed batches", "durability.md, After a power failure",
            Engine("ViewChange/ViewExit"), "history.AddExecutedBatches();", "")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("mark-view", "a durability mark makes batches safe in its own view only",
            "durability.md, What is on the disks", Engine("Durability/DurabilityMark"),
            "views.Accepts(View) ? Seq : default", "Seq")
        {
            Seeds = 5000,
        },
        new("mark-lowered", "a durability mark does not outlive its batches", "durability.md, What is on the disks",
            Engine("Durability/DurabilityMark"), "if (Seq > seq)", "if (Seq.Value < 0)")
        {
            Seeds = 10_000,
        },
        new("image-safe", "a request in an image is not safe by that alone", "durability.md, What is on the disks",
            Engine("StateMachine/StateMachine"), "_inherited = pages.LastCheckpoint", "_inherited = default"),
        new("delayed-safe", "a reply that waited for leases is checked against the disks again",
            "durability.md, What is on the disks", Engine("Durability/DurableReplies"),
            "if (MustWait(place, _answering.GetValueOrDefault(place).Durable)) { SendReady(); } else",
            "if (!_waiting.ContainsKey(place))"),
        new("kept-rotated", "kept batches outlive a rotation of the log", "durability.md, What a replica remembers",
            Engine("Restart/WalRotation"), "LogRetained();",
            "LogRetained(); if (core.View.IsActive && core.View.NewViewMessage is not null) { viewEntry.Log(); }")
        {
            Stops = true,
        },
        new("silent-replay", "batches that committed in silence are replayed",
            "durability.md, What a replica remembers",
            Engine("Recovery/Rejoin"), "VoteRecordKind.NonVotingThrough", "VoteRecordKind.NonVoting"),
        new("clock-back", "agreed dates follow clocks that are set back", "agreement.md, Time",
            Engine("StateMachine/BatchTime"),
            "proposed < Clock - (SkewsOfCorrection * (config.MaxClockSkewMillis * 1_000_000L))", "false"),
        new("clock-forward", "a clock that is set forward does not expire timeouts", "agreement.md, Time",
            Engine("StateMachine/BatchTime"), "Math.Clamp(clock - Clock, 1, MaxStepNanos)",
            "Math.Max(clock - Clock, 1)"),
        new("clock-recovery", "recoveries go on after clocks are set back", "agreement.md, Time",
            Engine("SystemOperations/RecoveryOperation"), "is > -IntervalNanos and < IntervalNanos", "< IntervalNanos")
        {
            Stops = true,
        },
    ];
}

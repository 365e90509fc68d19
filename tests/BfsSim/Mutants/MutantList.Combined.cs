namespace BfsSim.Mutants;

/// <summary>What keeps acknowledged data where faults and operations coincide.</summary>
public static partial class MutantList
{
    private const string StateExecutionFile = "BfsCore/Replication/Execution.cs";
    private const string BatchTimeFile = "BfsCore/Replication/BatchTime.cs";

    private static readonly Mutant[] _combined =
    [
        new("replay-members", "execution follows the members that the state names, on every path",
            "protocol.md, Members", StateExecutionFile, "_members.Follow(Replies.Members.Digest);", ""),
        new("members-missing", "execution waits for a member change that the state names", "protocol.md, Members",
            StateExecutionFile, "IsWhole && _members.Missing.IsZero", "IsWhole"),
        new("members-durable", "a member change is confirmed only when it is durable", "protocol.md, Members",
            MembersFile, "seq <= LastCommitted && seq <= _disk.Assured", "seq <= LastCommitted"),
        new("retired-request", "a retired key's request is not executed for the successor", "protocol.md, Members",
            StateExecutionFile, "_version < 8 || request.Session == Members.Incarnation(_members.InForce, replica)",
            "true")
        {
            Stops = true,
        },
        new("member-queued", "a state transfer drops the replicas' queued requests", "protocol.md, Members",
            "BfsCore/Replication/Replica.StateTransfer.cs", "ForgetRequestOf(new ReplicaId(i));", "")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("replica-chain", "a replica that missed replacements follows the signed chain", "protocol.md, Members",
            MembersFile, "ApplyChain(_follower.Hear(member, _now.MonotonicMicros));", "")
        {
            Stops = true,
        },
        new("client-chain", "so does a client", "protocol.md, Members", "BfsCore/Client/ClientMembers.cs",
            "_chain.Advance()", "Array.Empty<MemberChange>()")
        {
            Stops = true,
        },
        new("client-address", "a client's address is not the one that its NEW-KEY came from first",
            "protocol.md, Between machines", "BfsCore/Authentication/ReplicaKeys.cs",
            "serial > _addressSerial[clientIndex]", "false")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("key-asked", "a forwarded request does not use up its client's KEY-REQUEST",
            "protocol.md, Between machines", "BfsCore/Authentication/ReplicaKeys.cs",
            "|| source != _askedAt[index - _config.N]", "")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("loss-report", "a client is told of operations that a power failure undid",
            "protocol.md, After a power failure", ClientRepliesFile, "OperationsLost?.Invoke();", ""),
        new("loss-result", "also of those that were executed again with another result",
            "protocol.md, After a power failure", "BfsCore/Messages/Verifier.cs", "result.Write(digest);",
            "digest.Clear();")
        {
            Seeds = 5000,
        },
        new("loss-held", "a durable result waits until a loss is ruled out", "protocol.md, After a power failure",
            ClientRepliesFile, "slot.Kind == RequestKind.Durable && !_losses.IsSettled", "false")
        {
            Seeds = 5000,
        },
        new("handle-reuse", "file handles are not reused after a power failure", "protocol.md, After a power failure",
            "BfsReplica/Snfsd/Files/InodeFactory.cs", "volume.ChangeSuper().Generations.Next(caller.ClockNanos)",
            "volume.ChangeSuper().NextGeneration++"),
        new("blank-restart", "blank replicas take no part in a cold restart", "protocol.md, After a power failure",
            "BfsCore/Replication/Replica.Restoring.cs", "IsBlank |= blank || records == 0;", "IsBlank = false;"),
        new("recovery-restart", "a recovering replica leaves its view in a cold restart",
            "protocol.md, After a power failure", RejoiningFile,
            "others.AllAreBlank && DescribeProgress().Prepared.Value == 0 && _view.Value == 0",
            "Estimating || (others.AllAreBlank && DescribeProgress().Prepared.Value == 0 && _view.Value == 0)")
        {
            Stops = true,
        },
        new("silent-restart", "a replica that was silent already joins a cold restart",
            "protocol.md, After a power failure", RejoiningFile, "IsSilent && IsColdRestart(_estimate)",
            "IsSilent && !_knowsBound && IsColdRestart(_estimate)")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("survivor-undo", "a replica that kept its power undoes what a cold restart dropped",
            "protocol.md, After a power failure", EnterViewFile, "GiveUpUndone(newView);", "")
        {
            Seeds = 5000,
        },
        new("learned-named", "a VIEW-CHANGE names all executed batches", "protocol.md, After a power failure",
            ViewChangeFile, "NameExecutedBatches();", "")
        {
            Stops = true,
            Seeds = 5000,
        },
        new("mark-view", "a durability mark makes batches safe in its own view only",
            "protocol.md, What is on the disks", "BfsCore/Replication/Replica.Disk.cs",
            "_viewActive && _assuredInView == _view ? _assuredInLog : default", "_assuredInLog")
        {
            Seeds = 5000,
        },
        new("mark-lowered", "a durability mark does not outlive its batches", "protocol.md, What is on the disks",
            "BfsCore/Replication/Replica.Disk.cs", "_assuredInLog > seq", "false")
        {
            Seeds = 10_000,
        },
        new("image-safe", "a request in an image is not safe by that alone", "protocol.md, What is on the disks",
            StateExecutionFile, "_inherited = pages.LastCheckpoint", "pages.LastCheckpoint"),
        new("delayed-safe", "a reply that waited for leases is checked against the disks again",
            "protocol.md, What is on the disks", "BfsCore/Replication/Replica.Leases.cs", "ReplyAfterLeases(place);",
            "if (!_durable.ContainsKey(place)) { SendDelayedReply(place); }"),
        new("kept-rotated", "kept batches outlive a rotation of the log", "protocol.md, What a replica remembers",
            "BfsCore/Replication/Replica.Log.cs", "LogKept();",
            "LogKept(); if (_viewActive && _newView is not null) { LogEntered(); }")
        {
            Stops = true,
        },
        new("silent-replay", "batches that committed in silence are replayed",
            "protocol.md, What a replica remembers", RejoiningFile,
            "LogMark(VoteRecordKind.SilentThrough, bound, default);",
            "LogMark(VoteRecordKind.Silent, bound, default);"),
        new("clock-back", "agreed dates follow clocks that are set back", "protocol.md, Time", BatchTimeFile,
            "proposed < Clock - (SkewsOfCorrection * (config.MaxClockSkewMillis * 1_000_000L))", "false"),
        new("clock-forward", "a clock that is set forward does not expire timeouts", "protocol.md, Time",
            BatchTimeFile, "Math.Clamp(clock - Clock, 1, MaxStepNanos)", "Math.Max(clock - Clock, 1)"),
        new("clock-recovery", "recoveries go on after clocks are set back", "protocol.md, Time",
            "BfsCore/Replication/Replica.Recoveries.cs",
            "timeNanos - last.TimeNanos is > -RecoveryIntervalNanos and < RecoveryIntervalNanos",
            "timeNanos - last.TimeNanos < RecoveryIntervalNanos")
        {
            Stops = true,
        },
    ];
}

namespace BfsSim.Mutants;

/// <summary>Who said something, and whether it is what was meant.</summary>
public static partial class MutantList
{
    private const string KeysFile = "BfsCore/Messages/Authentication/ReplicaKeys.cs";

    private static readonly Mutant[] _authentication =
    [
        new("replica-mac", "MACs of replicas are checked", "§3.2.1", KeysFile,
            "|| key.Verify(header, OwnTag(authenticator)));", "|| true);"),
        new("client-mac", "MACs of clients are checked", "§3.2.2", KeysFile,
            "_fromClient[clientIndex] is { } key && key.Verify(request.Header, OwnTag(request.Authenticator))",
            "_fromClient[clientIndex] is not null"),
        new("reply-mac", "clients check the MACs of replies", "§3.2.2", ClientRepliesFile,
            "|| !IsAuthentic(reply))", "|| (reply.Timestamp == 0 && !IsAuthentic(reply)))"),
        new("request-digest", "a request's digest is that of its content", "§3.2.2, pitfall 8",
            "BfsCore/Messages/Request.cs",
            "=> ComputeDigest(Message, OperationBytes) == Digest;", "=> OperationBytes >= 0;"),
        new("batch-digest", "a pre-prepare's digest is that of its batch", "§2.3.3, pitfall 8",
            Engine("Ordering/BatchReader"), "_digest.Of(entry, prePrepare.TimeNanos) != prePrepare.Digest",
            "_digest is null") { Profile = SimProfiles.RelabellerName },
        new("fetched-batch-digest", "a batch that was asked for has the digest it was asked by", "§3.2.4",
            Engine("Core/OldBatches"), "|| prePrepare.Digest != wanted)", "|| prePrepare.RequestCount < 0)"),
        new("named-client-key", "only the key of the client that a request names authenticates it", "§3.2.2",
            Engine("Ordering/Agreement"), "core.Config.RequesterIndex(reader.Client, reader.Slot);",
            "item.ClientIndex;")
        {
            Test = "UncoveredFieldTests.A_primary_and_a_client_get_votes_only_for_requests_in_that_client_s_name",
        },
        new("fetched-header", "a primary does not authenticate a fetched batch's header", "§3.2.4",
            Engine("Retransmission/BatchRetransmitter"), "entry.Seq > core.View.DecidedThrough", "entry.Seq.Value > 0")
        {
            Test = "UncoveredFieldTests.A_new_primary_does_not_authenticate_the_header_of_a_batch_that_it_fetched",
        },
        new("condition-2", "a backup prepares a batch it cannot authenticate only after f others did", "§3.2.2",
            Engine("Ordering/Agreement"), ">= core.Quorums.RestOfWeak;", ">= 0;"),
        new("result-digest", "a result is used only with the digest that 2f+1 replicas named", "§5.1.1",
            ClientRepliesFile,
            "=> ContentDigest.Of(reply.Result) == reply.Digest;", "=> reply.HasResult;"),
        new("time-bound", "a proposed time is near the backup's own clock", "§5.4, pitfall 11",
            Engine("Ordering/AgreedTime"),
            "timeNanos >= now.WallNanos - MaxSkewNanos && timeNanos <= now.WallNanos + MaxSkewNanos && "
                + "(_mostAhead is null || timeNanos <= Math.Max(Latest(now), Oldest(now, parts: 4)));",
            "timeNanos >= 0;"),
    ];
}

using BfsCore.Crypto;
using BfsCore.Hosting;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;

namespace BfsCore.Membership;

/// <summary>
/// Follows the membership chain for a command, which has no session keys: each replica vouches for its last change with
/// a signature. Confirmed changes are stored in the cluster directory.
/// </summary>
/// <param name="timeout">How long each round waits for a replica that does not answer.</param>
internal sealed class MemberSurvey(ClusterDirectory directory, ClusterConfig config, TimeSpan timeout)
{
    /// <summary>Two rounds suffice unless the membership changes meanwhile.</summary>
    private const int MaxRounds = 8;

    /// <summary>
    /// The most rounds of queries to one replica that bring no progress, only changes on side branches.
    /// </summary>
    private const int MaxFruitlessRounds = 32;

    private readonly MemberChain _chain = new(config);
    private readonly MemberExchange _exchange = new(config);
    private Statement[] _vouched = [];

    /// <summary>The last change that is in force at a replica.</summary>
    private sealed record Statement(ReplicaInfo Replica, long Number, Digest Last, byte[] Change);

    public ClusterConfig Members { get; private set; } = config;

    /// <summary>The replicas that answered in the last round.</summary>
    public IReadOnlyList<ReplicaId> Answered { get; private set; } = [];

    /// <summary>The first followed change that a quorum lacked in the last round.</summary>
    public MemberChange? FirstUndone => Members.Changes.FirstOrDefault(change =>
        _vouched.Count(s => s.Number < change.Number) >= Members.Quorum);

    /// <summary>Whether the chain of a quorum ended just before this change in the last round.</summary>
    public bool IsNext(MemberChange change) => _vouched.Count(s => s.Last == change.Previous) >= Members.Quorum;

    /// <summary>How many of those asked in the last round vouched for this change, or for a later one.</summary>
    public int CountVouchers(MemberChange change) =>
        _vouched.Count(s => s.Number > change.Number || s.Last == change.Digest);

    /// <summary>
    /// Asks the replicas, and then their successors, until no further one is replaced or moved. Then reads the
    /// registry.
    /// </summary>
    public async Task FollowAsync()
    {
        for (int round = 0; round < MaxRounds; round++)
        {
            ClusterConfig before = Members;
            await AskAsync().ConfigureAwait(false);
            if (!MemberChain.Changed(before, Members).Any())
            {
                break;
            }
        }
        ClientRegistry known = Members.Registry;
        Members = Members.With(await new RegistrySurvey(_exchange, Members, timeout)
            .AskAllAsync(_vouched.Select(s => s.Replica)).ConfigureAwait(false));
        RegistryFiles.RemoveUndone(directory, Members, known);
        RegistryFiles.Update(directory, Members);
    }

    /// <summary>One round of queries to the members known so far.</summary>
    /// <param name="moving">A replica that may be at this address by now, and is asked at both.</param>
    public async Task AskAsync(ReplicaInfo? moving = null)
    {
        IEnumerable<ReplicaInfo> asked = moving is null ? Members.Replicas : Members.Replicas.Append(moving);
        _vouched = [.. (await Task.WhenAll(asked.Select(AskLastAsync)).ConfigureAwait(false))
            .OfType<Statement>().GroupBy(s => s.Replica.Id, (_, both) => both.MaxBy(s => s.Number)!)];
        Answered = [.. _vouched.Select(s => s.Replica.Id)];
        Array.ForEach(_vouched, s => _chain.Vouch(s.Replica.Id, s.Number, s.Last));
        await FetchMissingAsync(_vouched).ConfigureAwait(false);
        foreach (MemberChange change in _chain.Advance(long.MaxValue))
        {
            // Sync it: it may be this machine's own acceptance, without which its client does not start.
            MemberFiles.Keep(directory, change, sync: true);
        }
        Members = _chain.Members.With(Members.Registry);
    }

    /// <summary>Sends a change to the members that this survey began with.</summary>
    public Task SendAsync(MemberChange change) => _exchange.SendAsync(change.Bytes);

    /// <summary>
    /// Asks each replica in turn for what is still missing of its chain, so a faulty replica can withhold nothing. It
    /// can waste only a bounded number of rounds, since each must bring progress or explore a short branch.
    /// </summary>
    private async Task FetchMissingAsync(Statement[] statements)
    {
        // Start with the longest chain that f+1 replicas reach, because a correct replica has that one.
        foreach (Statement source in statements.OrderByDescending(s =>
            (statements.Count(other => other.Number >= s.Number) >= Members.WeakQuorum, s.Number)))
        {
            _chain.AskAgain();
            if (!_chain.Has(source.Last))
            {
                _chain.Take(source.Change, source.Number, payer: null, nowMicros: 0);
            }
            for (int fruitless = 0; fruitless < MaxFruitlessRounds && TakeQueries() is { Count: > 0 } queries;)
            {
                byte[]?[] answers = await Task.WhenAll(queries.Select(wanted =>
                    _exchange.AskAsync(source.Replica, wanted, timeout))).ConfigureAwait(false);
                int gained = answers.Count(bytes => _chain.Take(bytes, source.Number, payer: null, nowMicros: 0));
                if (answers.Contains(null))
                {
                    fruitless += MaxFruitlessRounds;
                }
                else if (gained == 0)
                {
                    fruitless++;
                }
            }
            TakeQueries();
        }
    }

    private List<WantedChange> TakeQueries()
    {
        var queries = new List<WantedChange>();
        while (_chain.TryTakeQuery(out WantedChange wanted))
        {
            queries.Add(wanted);
        }
        return queries;
    }

    private Task<Statement?> AskLastAsync(ReplicaInfo replica) =>
        _exchange.AskLastAsync(replica, timeout, (message, nonce) => ReadStatement(message, (uint)nonce, replica));

    /// <returns>Null unless the message answers this query, and the replica has signed it.</returns>
    private static Statement? ReadStatement(ReadOnlySpan<byte> message, uint serial, ReplicaInfo replica)
    {
        if (!MemberMessage.TryParse(message, out MemberMessage member) || member.Replica != replica.Id
            || member.Serial != serial || member.Signature.IsEmpty)
        {
            return null;
        }
        byte[] signed = MemberMessage.Statement(replica.Id, member.LastNumber, member.LastDigest);
        return PublicKeys.Verify(replica.PublicKey.Span, signed, member.Signature)
            ? new Statement(replica, member.LastNumber, member.LastDigest, member.Change.ToArray()) : null;
    }
}

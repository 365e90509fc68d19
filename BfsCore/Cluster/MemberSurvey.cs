using BfsCore.Crypto;
using BfsCore.Messages;

namespace BfsCore.Hosting;

/// <summary>
/// Follows the membership chain for a command, which has no session keys: each replica vouches for its last change with
/// a signature. Confirmed changes are stored in the cluster directory.
/// </summary>
/// <param name="timeout">How long each round waits for a replica that does not answer.</param>
internal sealed class MemberSurvey(ClusterDirectory directory, ClusterConfig config, TimeSpan timeout)
{
    /// <summary>Two rounds suffice unless the membership changes meanwhile.</summary>
    private const int MaxRounds = 8;

    private readonly MemberChain _chain = new(config);
    private readonly MemberExchange _exchange = new(config);
    private Statement[] _vouched = [];

    /// <summary>The last change that is in force at a replica.</summary>
    private sealed record Statement(ReplicaId Replica, long Number, Digest Last, MemberChange? Change, bool IsSigned);

    public ClusterConfig Members => _chain.Members;

    /// <summary>The replicas that answered in the last round.</summary>
    public IReadOnlyList<ReplicaId> Answered { get; private set; } = [];

    /// <summary>How many of those asked in the last round vouched for this change, or for a later one.</summary>
    public int CountVouchers(MemberChange change) =>
        _vouched.Count(s => s.Number > change.Number || s.Last == change.Digest);

    /// <summary>Asks the replicas, then their successors, until no replica is replaced.</summary>
    public async Task FollowAsync()
    {
        for (int round = 0; round < MaxRounds; round++)
        {
            ClusterConfig before = Members;
            await AskAsync().ConfigureAwait(false);
            if (!MemberChain.Replaced(before, Members).Any())
            {
                return;
            }
        }
    }

    /// <summary>One round of queries to the members known so far.</summary>
    public async Task AskAsync()
    {
        Statement[] statements = [.. (await Task.WhenAll(Members.Replicas.Select(AskLastAsync)).ConfigureAwait(false))
            .OfType<Statement>()];
        Answered = [.. statements.Select(s => s.Replica)];
        // Earlier builds do not sign. Their statements count only while the signed ones are not a quorum.
        bool signedOnly = statements.Count(s => s.IsSigned) >= Members.Quorum;
        _vouched = Array.FindAll(statements, s => s.IsSigned || !signedOnly);
        Array.ForEach(_vouched, s => _chain.Vouch(s.Replica, s.Number, s.Last));
        foreach (MemberChange change in statements.Select(s => s.Change).OfType<MemberChange>())
        {
            _chain.Add(change);
        }
        await FetchMissingAsync().ConfigureAwait(false);
        foreach (MemberChange change in _chain.Advance())
        {
            MemberFiles.Keep(directory, change);
        }
    }

    /// <summary>Sends a change to the members before it, in the form in which they have answered.</summary>
    public Task SendAsync(MemberChange change) => _exchange.SendAsync(config.Replicas, change);

    private async Task FetchMissingAsync()
    {
        var asked = new HashSet<Digest>();
        while (Answered.Count > 0 && _chain.Missing.Find(d => !asked.Contains(d)) is { IsZero: false } wanted)
        {
            asked.Add(wanted);
            await foreach (Task<MemberChange?> answer in Task.WhenEach(
                Answered.Select(id => AskChangeAsync(Members.Replicas[id.Value], wanted))).ConfigureAwait(false))
            {
                if (await answer.ConfigureAwait(false) is { } change)
                {
                    _chain.Add(change);
                    break;
                }
            }
        }
    }

    private async Task<Statement?> AskLastAsync(ReplicaInfo replica)
    {
        // Anybody can send an unsigned answer, so wait for a signed one.
        Statement? unsigned = null;
        return await _exchange.AskLastAsync(replica, timeout,
            (ReadOnlySpan<byte> message, ulong nonce, out Statement? statement) =>
            {
                statement = ReadStatement(message, (uint)nonce, replica);
                unsigned = statement is { IsSigned: false } ? statement : unsigned;
                return statement is { IsSigned: true };
            }).ConfigureAwait(false) ?? unsigned;
    }

    private Statement? ReadStatement(ReadOnlySpan<byte> message, uint serial, ReplicaInfo replica)
    {
        if (!MemberMessage.TryParse(message, out MemberMessage member) || member.Replica != replica.Id)
        {
            return null;
        }
        bool isSigned = !member.Signature.IsEmpty;
        return isSigned && (member.Serial != serial || !PublicKeys.Verify(replica.PublicKey.Span,
            MemberMessage.Statement(replica.Id, member.LastNumber, member.LastDigest), member.Signature))
            ? null : new Statement(replica.Id, member.LastNumber, member.LastDigest, ReadChange(member), isSigned);
    }

    private Task<MemberChange?> AskChangeAsync(ReplicaInfo replica, Digest wanted) => _exchange.AskAsync(
        replica, wanted, timeout, (ReadOnlySpan<byte> message, ulong _, out MemberChange? change) =>
        {
            change = MemberMessage.TryParse(message, out MemberMessage member) ? ReadChange(member) : null;
            return change?.Digest == wanted;
        });

    private MemberChange? ReadChange(in MemberMessage member) =>
        MemberChange.TryRead(member.Change, config.Administrator.Span, out MemberChange change) ? change : null;
}

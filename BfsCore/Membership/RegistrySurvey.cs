using BfsCore.Crypto;
using BfsCore.Messages;
using BfsCore.Messages.Members;
using BfsCore.Model.Configuration;

namespace BfsCore.Membership;

/// <summary>Reads the registry for a command. A record counts if f+1 replicas have signed it.</summary>
/// <param name="timeout">How long each query waits for its answer.</param>
internal sealed class RegistrySurvey(MemberExchange exchange, ClusterConfig members, TimeSpan timeout)
{
    /// <summary>Each query takes a socket.</summary>
    private const int MaxQueries = 33;

    /// <param name="Pages">The pages that the replica has sent, by index.</param>
    private sealed record Claims(Dictionary<int, RegistryPage> Pages)
    {
        public bool Covers(int index) => Pages.ContainsKey(index)
            || (Pages.Count > 0 && Pages.Values.All(page => !page.IsFilled(index)));

        public Registration? Of(int principal) => Pages.GetValueOrDefault(RegistryPage.IndexOf(principal))?.Records
            .FirstOrDefault(record => record.Principal == principal);
    }

    /// <summary>Updates the members' registry with all that these replicas say.</summary>
    public async Task<ClientRegistry> AskAllAsync(IEnumerable<ReplicaInfo> replicas)
    {
        Claims[] claims = await Task.WhenAll(replicas.Select(AskAllAsync)).ConfigureAwait(false);
        ClientRegistry registry = Merge(claims);
        return claims.Length == 0 || Enumerable.Range(0, RegistryPage.Count).All(index => IsSettled(index, claims))
            ? registry : registry.AsIncomplete();
    }

    /// <summary>
    /// Updates the registry for one place. Ends when f+1 replicas have this generation, or a quorum has answered.
    /// </summary>
    public async Task<ClientRegistry> AskAsync(int principal, int generation)
    {
        List<Claims> claims = [];
        ClientRegistry registry = members.Registry;
        int index = RegistryPage.IndexOf(principal);
        await foreach (Task<Claims> answer in Task.WhenEach(members.Replicas.Select(replica => AskAsync(replica, index))
            .ToArray()).ConfigureAwait(false))
        {
            claims.Add(await answer.ConfigureAwait(false));
            registry = Merge(claims);
            if (registry.Find(principal)?.Generation >= generation || claims.Count >= members.Quorum)
            {
                break;
            }
        }
        return registry;
    }

    /// <summary>
    /// Whether a quorum has answered for a page, or at least f+1 replicas have and all their answers agree.
    /// </summary>
    private bool IsSettled(int index, Claims[] claims)
    {
        IReadOnlyList<Registration>[] said = [.. claims.Where(one => one.Covers(index))
            .Select(one => one.Pages.GetValueOrDefault(index)?.Records ?? [])];
        return said.Length >= members.Quorum
            || (said.Length >= members.WeakQuorum && said.All(records => records.SequenceEqual(said[0])));
    }

    private ClientRegistry Merge(IReadOnlyList<Claims> claims)
    {
        IEnumerable<int> principals = claims.SelectMany(one => one.Pages.Values).SelectMany(page => page.Records)
            .Concat(members.Registry.Records).Select(record => record.Principal).Distinct();
        return ClientRegistry.Of(principals.Select(principal => Choose(principal, claims)).OfType<Registration>());
    }

    /// <summary>
    /// Picks the latest record that f+1 replicas report. A later record that is known here stays, unless a quorum lacks
    /// it, as after a power failure that undid it.
    /// </summary>
    private Registration? Choose(int principal, IReadOnlyList<Claims> claims)
    {
        Registration?[] said = [.. claims.Where(one => one.Covers(RegistryPage.IndexOf(principal)))
            .Select(one => one.Of(principal))];
        Registration? agreed = said.OfType<Registration>()
            .Where(record => said.Count(record.Equals) >= members.WeakQuorum).MaxBy(record => record.Order);
        return members.Registry.Find(principal) is { } known && known.IsLaterThan(agreed)
            && said.Count(known.IsLaterThan) < members.Quorum ? known : agreed;
    }

    private async Task<Claims> AskAllAsync(ReplicaInfo replica)
    {
        Claims first = await AskAsync(replica, 0).ConfigureAwait(false);
        if (!first.Pages.TryGetValue(0, out RegistryPage? page))
        {
            return first;
        }
        foreach (int[] indices in Enumerable.Range(1, RegistryPage.Count - 1).Where(page.IsFilled).Chunk(MaxQueries))
        {
            Claims[] more = await Task.WhenAll(indices.Select(index => AskAsync(replica, index))).ConfigureAwait(false);
            foreach ((int index, RegistryPage next) in more.SelectMany(one => one.Pages))
            {
                first.Pages[index] = next;
            }
            if (more.All(one => one.Pages.Count == 0))
            {
                break;
            }
        }
        return first;
    }

    private async Task<Claims> AskAsync(ReplicaInfo replica, int index)
    {
        var wanted = new WantedChange(Number: RegistryPage.NumberOf(index));
        byte[]? signed = await exchange.AskAsync(replica, wanted, timeout).ConfigureAwait(false);
        var claims = new Claims([]);
        if (RegistryPage.TryRead(signed) is { } page && page.Index == index && PublicKeys.Verify(replica.PublicKey.Span,
            RegistryPage.Statement(signed.AsSpan(..^RegistryPage.SignatureBytes)),
            signed.AsSpan(^RegistryPage.SignatureBytes)))
        {
            claims.Pages[index] = page;
        }
        return claims;
    }
}

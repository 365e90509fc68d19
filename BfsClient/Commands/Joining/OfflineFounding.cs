using System.Text.RegularExpressions;
using BfsClient.Commands.Operators;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Joining;

/// <summary>Writes the file of a new cluster from its machines' public keys.</summary>
/// <param name="terms">Its secret and expiry are not used.</param>
internal sealed partial class OfflineFounding(ClusterDirectory directory, FoundingInvitation terms)
{
    /// <param name="publicKeys">The replicas' keys as they were pasted, in order.</param>
    /// <param name="named">Empty: the creator is the administrator.</param>
    /// <param name="complete">Returns the final terms, which may take long; called when all input is checked.</param>
    /// <returns>The final terms.</returns>
    public FoundingInvitation Create(string publicKeys, IReadOnlyList<Administrator> named, Placement placement,
        Func<FoundingInvitation>? complete = null)
    {
        byte[][] keys = [.. BeforeKey().Split(publicKeys).Where(text => PastedText.Contains(PublicKeyText.Prefix, text))
            .Select(PublicKeyText.Parse)];
        if (keys.Length != terms.Plan.Replicas || keys.DistinctBy(Convert.ToHexString).Count() != keys.Length)
        {
            throw UsageError.Of(
                $"--public-keys needs {terms.Plan.Replicas} different keys, one from \"bfs key\" on each host");
        }
        var join = new OfflineJoin(directory);
        Administrators? given = named.Count > 0 ? Named(named) : null;
        if (given is null)
        {
            RequireThatCreatorMayRule(isHost: Array.Exists(keys, join.HasKey));
        }
        FoundingInvitation final = complete?.Invoke() ?? terms;
        ClusterConfig cluster = final.Cluster(keys, given ?? Creator());
        bool isHost = join.PrincipalIn(cluster) is not null;
        if (isHost)
        {
            join.Join(cluster, placement);
        }
        else
        {
            new Installation(directory).PutCluster(cluster);
            Output.Say($"the cluster's fingerprint is {ClusterFingerprint.Text(cluster)}");
            FaultModelText.SayCaveat(cluster, Output.Say);
            DataText.SayCaveat(cluster, Output.Say);
        }
        Output.Say($"made {directory.ClusterFile}, which has no private key. Take it to each {(isHost ? "other " : "")}"
            + "host and administrator, and run there: bfs join cluster.json");
        return final;
    }

    private Administrators Creator()
    {
        ClusterFounder.MakePrivate(directory.Path);
        ClusterFounder.MakePrivate(directory.Keys);
        return Administrators.Single(PendingJoin.KeyAt(directory.AdministratorKey));
    }

    /// <summary>The hosts' keys are no administrators' keys, so there is no safe default for a host.</summary>
    private void RequireThatCreatorMayRule(bool isHost)
    {
        if (terms.Signatures > 1)
        {
            throw UsageError.Of("with --public-keys, --signatures needs --administrators, which names those who sign");
        }
        if (terms.Signatures == 0 && isHost && SignatureRule.Needed(terms.Outline()) > 1)
        {
            throw UsageError.Of("this machine is a host, so as the only administrator it could admit a client and "
                + "change every file. Run \"bfs administrator key --name operator-N\" on the machine of each replica "
                + "N, and add what they print: --administrators operator-0=KEY operator-1=KEY ... Or run this on a "
                + "machine without a replica, or accept the risk with --signatures 1");
        }
    }

    private Administrators Named(IReadOnlyList<Administrator> named)
    {
        int usual = Math.Min(SignatureRule.Needed(terms.Outline()), named.Count);
        var administrators = new Administrators(named, terms.Signatures > 0 ? terms.Signatures : usual);
        return administrators.FirstProblem() is { } problem ? throw UsageError.Of(problem) : administrators;
    }

    [GeneratedRegex($"(?={PublicKeyText.Prefix})", RegexOptions.IgnoreCase)]
    private static partial Regex BeforeKey();
}

using BfsClient.Commands.Operators;
using BfsCore;
using BfsCore.Membership.Joining;
using BfsCore.Model.Configuration;

namespace BfsClient.Commands.Status;

/// <summary>
/// Whether the cluster keeps the <see cref="SignatureRule"/>. Every machine knows where the keys of operators are. Any
/// other key is found only on its own machine: replicas do not report it, because anybody may ask them.
/// </summary>
internal static class SignatureCheck
{
    /// <param name="local">The administrator whose key is on this machine, beside a replica's.</param>
    public static HealthCheck Of(ClusterConfig members, Administrator? local)
    {
        var found = new Findings(CheckNames.Signatures);
        if (!members.HasAdministrators)
        {
            return found.Or("the cluster has no administrators");
        }
        Administrators all = members.Administrators;
        int needed = SignatureRule.Needed(members);
        string rule = $"a change needs {all.Threshold} of {all.Keys.Count} signatures";
        if (all.Threshold >= needed)
        {
            return found.Or(rule);
        }
        Administrator[] exposed =
            [.. all.Keys.Where(one => one.Name == local?.Name || OperatorSeat.HostOf(members, one) is not null)];
        if (exposed.Length >= all.Threshold)
        {
            string machines = all.Threshold > 1 ? $"{all.Threshold} replicas' machines" : "one replica's machine";
            found.Warn($"{rule}, so an intruder on {machines} could admit a client and change every file (keys of "
                + $"{string.Join(", ", exposed.Select(one => one.Name))})", Remedy(members, needed));
        }
        return found.Or($"{rule}, so keep the administrators' keys off the replicas' machines");
    }

    private static string Remedy(ClusterConfig members, int needed)
    {
        IReadOnlyList<Administrator> present = members.Administrators.Keys;
        if (present.Count > needed)
        {
            string names = string.Join(' ', present.Select(one => one.Name));
            return $"run: bfs administrator set {names} --signatures {needed}";
        }
        IEnumerable<string> entries = members.Replicas.DistinctBy(r => r.Host, StringComparer.OrdinalIgnoreCase)
            .Take(Administrators.MaxCount).Select(r => $"{FoundingInvitation.OperatorName(r.Id.Value)}=KEY");
        return "run \"bfs administrator key --name operator-N\" on the machine of each replica N, and then, with what "
            + $"they print: bfs administrator set {string.Join(' ', entries)} --signatures {needed}";
    }
}

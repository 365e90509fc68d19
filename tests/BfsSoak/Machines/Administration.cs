using System.Text.RegularExpressions;

namespace BfsSoak.Machines;

/// <summary>The administrators: one, or after <see cref="Share"/> two who must both sign.</summary>
internal sealed partial class Administration(Run run, Cluster cluster)
{
    public const string Key = "keys/administrator.key";

    private Machine? _deputy;

    /// <summary>A copy of the key that was handed over last.</summary>
    public string RetiredKey => run.PathOf("retired.key");

    /// <summary>How many changes the replicas have made.</summary>
    public int Changes
    {
        get
        {
            CatchUp(cluster.Admin);
            return cluster.Admin.PathOf("members") is var members && Directory.Exists(members)
                ? Directory.GetFiles(members, "??????").Length : 0;
        }
    }

    public Machine Deputy => _deputy!;

    public bool IsShared => _deputy is not null;

    public static string? ProposalIn(string output) => Proposal().Matches(output) is [.., var last] ? last.Value : null;

    public static string InvitationIn(string output) => Invitation().Match(output).Value;

    /// <summary>Names a second administrator, and hands the founder's key over to a new one.</summary>
    public void Share()
    {
        Machine deputy = cluster.AddMachine("deputy", withDisk: false);
        cluster.Admin.Give(deputy, "cluster.json");
        cluster.Admin.Insist("administrator set", "administrator", MakeKey(deputy), "--signatures", "2");
        _deputy = deputy;
        Rotate(ofDeputy: false);
    }

    /// <summary>Runs a command that changes the cluster, and has it signed, until it is in force.</summary>
    /// <returns>What the commands said.</returns>
    public string Decide(string command, params string[] arguments) =>
        Insist(command, () => Try(command, arguments));

    /// <summary>One attempt, which ends with the first command that fails.</summary>
    public Outcome Try(string command, params string[] arguments) =>
        Try(cluster.Admin, _deputy is null ? [] : [_deputy], command, arguments);

    /// <summary>A signer who has missed a replacement may know too few of the replicas that a fault leaves.</summary>
    public void CatchUpSigners()
    {
        CatchUp(cluster.Admin);
        CatchUp(_deputy ?? cluster.Admin);
    }

    /// <summary>Submits a change again that has timed out.</summary>
    public void Resubmit(string proposal)
    {
        cluster.Admin.Insist("sign", proposal);
        CatchUp(cluster.Admin);
    }

    public string Rotate(bool ofDeputy)
    {
        (Machine owner, Machine other) = ofDeputy ? (Deputy, cluster.Admin) : (cluster.Admin, Deputy);
        File.Copy(owner.PathOf(Key), RetiredKey, overwrite: true);
        Insist("administrator rotate", () => Try(owner, [other], "administrator rotate", []));
        return $"handed over the key of {owner.Name}";
    }

    /// <summary>The deputy loses the key, so that nothing can be signed, and operators name a new one.</summary>
    public string Override(Replica[] operators)
    {
        File.Move(Deputy.PathOf(Key), RetiredKey, overwrite: true);
        string[] arguments = ["administrator", MakeKey(Deputy), "--operators"];
        Insist("administrator set",
            () => Try(operators[0].Machine, [.. operators[1..].Select(r => r.Machine)],
                "administrator set", arguments));
        return $"the operators of {Replica.Names(operators)} replaced the deputy's lost key";
    }

    private static string MakeKey(Machine deputy) =>
        Entry().Match(deputy.Insist("administrator key", "--name", "deputy")).Value;

    /// <summary>Fetches the changes, which also gives pending keys their names.</summary>
    private static void CatchUp(Machine machine) => machine.Insist("client list");

    private static Outcome Try(Machine author, Machine[] signers, string command, string[] arguments)
    {
        Outcome outcome = author.Bfs(command, arguments);
        bool wasSigned = false;
        for (int i = 0; i < signers.Length && !outcome.Failed && ProposalIn(outcome.Output) is { } proposal; i++)
        {
            // Each signer's guards must be overruled anew.
            Outcome signed = signers[i].Bfs("sign", [proposal, .. arguments.Intersect(["--force"])]);
            (outcome, wasSigned) = (signed with { Output = $"{outcome.Output}\n{signed.Output}" }, true);
        }
        if (wasSigned && !outcome.Failed)
        {
            CatchUp(author);
        }
        return outcome;
    }

    private string Insist(string command, Func<Outcome> attempt)
    {
        Outcome? outcome = null;
        run.Retry($"bfs {command}", () => (outcome = attempt()).Failed ? outcome.Output : null);
        return outcome!.Output;
    }

    [GeneratedRegex("bfs-proposal-[a-z0-9]+")]
    private static partial Regex Proposal();

    [GeneratedRegex("bfs-invitation-[a-z0-9]+")]
    private static partial Regex Invitation();

    [GeneratedRegex("deputy=bfs-key-[a-z0-9]+")]
    private static partial Regex Entry();
}

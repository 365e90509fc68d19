using BfsSoak.Checking;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>
/// Runs rounds of scripts/workload.sh on one mount after another. A round that no fault could have cost data is checked
/// on another mount, and the last such round on the fresh mount at the end.
/// </summary>
internal sealed class RealPrograms
{
    private const int TreeFiles = 20;

    private readonly Run _run;
    private readonly Clients _clients;
    private readonly string _script;
    private readonly string _tree;
    private string? _kept;
    private int _started;

    public RealPrograms(Run run, Clients clients)
    {
        (_run, _clients) = (run, clients);
        // A copy, which the guests' user can read.
        _script = run.PathOf("workload.sh");
        File.Copy(Path.Combine(run.Options.Scripts, "workload.sh"), _script);
        _tree = run.PathOf("tree");
        Command.Must(_script, "make-tree", _tree, $"{TreeFiles}");
    }

    /// <summary>Rounds in which all programs got the right results.</summary>
    public int Rounds { get; private set; }

    public bool HasKeptRound => _kept is not null;

    public void RunRound()
    {
        if (_clients.Working is not [_, ..] mounts)
        {
            return;
        }
        Mount mount = mounts[_started % mounts.Length];
        string round = $"round-{++_started}";
        string? obsolete = round;
        if (Execute(mount, "round", round))
        {
            Rounds++;
            if (!_run.Observer.WasDisturbed(ActorOf(mount)))
            {
                (obsolete, _kept) = (_kept, round);
                if (_clients.Founders.FirstOrDefault(m => m != mount) is { } other)
                {
                    Check(other);
                }
            }
        }
        if (obsolete is not null && _clients.Founders.FirstOrDefault() is { } remover)
        {
            _ = Command.Run(["rm", "-rf", Path.Combine(remover.Client.MountPoint, obsolete)], () => remover.IsDoomed);
        }
    }

    public void Check(Mount mount) => Execute(mount, "check", _kept!);

    private static string ActorOf(Mount mount) => $"{mount.Name}/programs";

    private bool Execute(Mount mount, string verb, string round)
    {
        string[] user = mount.Client.IsSquashed
            ? ["setpriv", $"--reuid={Client.GuestUser}", $"--regid={Client.GuestUser}", "--clear-groups"] : [];
        _run.History.Add(ActorOf(mount), Step.Open, round, verb);
        Outcome outcome = Command.Run([.. user, "env", $"HOME={_tree}", "TMPDIR=/tmp", _script, verb,
            Path.Combine(mount.Client.MountPoint, round), _tree], () => mount.IsDoomed);
        _run.History.Add(ActorOf(mount), outcome.Failed ? Step.Error : Step.Note, round,
            outcome.Failed ? $"FAILED {verb}: {outcome.Output}" : $"{verb} passed");
        return !outcome.Failed;
    }
}

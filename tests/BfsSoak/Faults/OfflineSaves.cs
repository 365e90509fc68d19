using System.Collections.Concurrent;
using System.Diagnostics;
using BfsSoak.Checking;
using BfsSoak.Machines;
using BfsSoak.Workload;

namespace BfsSoak.Faults;

/// <summary>
/// A new machine appends to files until it is cut off, and a founder then appends to some of the same. Nothing is
/// synced. When the machine is back, every line that was closed must be in its file or in a conflict file of that.
/// </summary>
internal sealed class OfflineSaves(Run run, Cluster cluster, Clients clients)
{
    /// <summary>A <see cref="Listing"/> reads no file in a directory with such a name.</summary>
    private const string Top = "offline.0";

    /// <summary>Enough for a delegation.</summary>
    private const int SavesBeforeCut = 100;

    /// <summary>Each line begins with its file's name, and is printed once that is closed.</summary>
    private const string Saver = """
        cd "$0"
        save() { echo "$1 $i" >>"$1"; echo "$1 $i"; }
        for ((i = 0; ; i++)); do
          [ ! -e "$1" ] || exit 0
          save log$((i % 4)); save new$i; sleep 0.02
        done
        """;

    /// <summary>It also takes the first name that has not arrived.</summary>
    private const string Rival = """
        cd "$0"
        for ((i = 0; ; i++)); do [ -e new$i ] || break; done
        for name in log0 log1 new$i; do echo "$name rival" >>$name; echo "$name rival"; done
        sync .
        """;

    private int _machines;

    public ActiveFault Leave(int variant)
    {
        Mount founder = clients.Founder(variant);
        founder.Insist("offline", "rm -rf $0; mkdir $0; sync $0", Top);
        Client client = Join();
        string end = Path.Combine(client.Machine.Directory, "end");
        ConcurrentQueue<string> closed = new();
        Process saver = Command.Start(["bash", "-euc", Saver, client.MountPoint, end], closed.Enqueue);
        run.Await("saves", () => closed.Count >= SavesBeforeCut || saver.HasExited ? null : $"{closed.Count} so far");

        run.History.Add("soak", Step.CutOff, client.Machine.Name);
        Action[] repairs = [.. cluster.Replicas.Select(r => cluster.Network!.Cut(client.Machine, r.Machine))];
        string rivals = Command.Must("bash", "-euc", Rival, Path.Combine(founder.Client.MountPoint, Top));
        File.WriteAllText(end, "");
        return new ActiveFault($"cut machine {client.Machine.Name} off while it saved, and changed its files",
            Repair: () => Array.ForEach(repairs, repair => repair()), Check: () =>
            {
                AwaitSuccess(saver, closed);
                client.Machine.Insist("unmount", client.MountPoint);
                Judge(client.Machine, [.. closed], rivals.Split('\n'));
                clients.Revoke(client);
            });
    }

    private Client Join()
    {
        Machine machine = cluster.AddMachine($"o{++_machines}", withDisk: false);
        string invitation = Administration.InvitationIn(cluster.Administration.Decide("client invite",
            "--subdir", Top, "--ephemeral", "1h", "--name", $"offline{_machines}", "--force"));
        Client client = new(machine, Clients.IdIn(machine.Insist("join", invitation)), IsGuest: false);
        Directory.CreateDirectory(client.MountPoint);
        machine.Insist("mount", client.MountPoint);
        return client;
    }

    private void AwaitSuccess(Process saver, ConcurrentQueue<string> said)
    {
        using (saver)
        {
            run.Await("the last save", () => saver.HasExited ? null : "it has not returned");
            if (saver.ExitCode != 0)
            {
                throw new SoakFailure($"a save of a machine that was cut off has failed: {said.LastOrDefault()}");
            }
        }
    }

    private void Judge(Machine machine, string[] saves, string[] rivals)
    {
        string directory = Path.Combine(clients.Founder(0).Client.MountPoint, Top);
        Dictionary<string, string[]> files =
            Directory.GetFiles(directory).ToDictionary(path => Path.GetFileName(path), File.ReadAllLines);
        if (Problem(files, saves, rivals, machine.RelayLog) is { } problem)
        {
            throw new SoakFailure($"after machine {machine.Name} was cut off, {problem}");
        }
        run.Say($"  all {saves.Length} saves of {machine.Name} arrived, with "
            + $"{files.Keys.Count(name => name != OriginalOf(name))} conflict files");
    }

    /// <param name="files">The lines of each file, by its name.</param>
    /// <param name="log">Of the machine that was cut off.</param>
    /// <returns>Null if there is none.</returns>
    public static string? Problem(Dictionary<string, string[]> files, string[] saves, string[] rivals, string log)
    {
        HashSet<string> written = [.. saves, .. rivals];
        foreach ((string name, string[] lines) in files)
        {
            string original = OriginalOf(name);
            if (lines.Distinct().Count(line => written.Contains(line) && NameIn(line) == original) != lines.Length)
            {
                return $"{name} has a line twice, or one that nobody wrote there";
            }
            if (name != original && !rivals.Any(line => NameIn(line) == original))
            {
                return $"{name} is a conflict file of a file that nobody else changed";
            }
            if (name != original && !log.Contains(name, StringComparison.Ordinal))
            {
                return $"the mount's log does not name {name}";
            }
        }
        HashSet<string> found = [.. files.Values.SelectMany(lines => lines)];
        string? lost = saves.FirstOrDefault(line => !found.Contains(line))
            ?? rivals.FirstOrDefault(line => !files.GetValueOrDefault(NameIn(line), []).Contains(line));
        return lost is null ? null : $"the closed line \"{lost}\" is lost";
    }

    private static string NameIn(string line) => line.Split(' ')[0];

    private static string OriginalOf(string name) => name.Split(".conflict-")[0];
}

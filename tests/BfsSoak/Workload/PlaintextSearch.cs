using System.Collections.Concurrent;
using System.Diagnostics;
using BfsSoak.Machines;

namespace BfsSoak.Workload;

/// <summary>
/// With --search: looks for a name and a content of the workload, as an intruder on each replica would. It must find
/// both on a plain drive, and neither on an encrypted one.
/// </summary>
internal sealed class PlaintextSearch : IDisposable
{
    /// <summary>Prints each word that its input has. With -z, a run of zeros is not one huge line.</summary>
    private const string Filter = $"grep -aozF -e {Name} -e {Content} | sort -zu | xargs -0rn1";

    // Every repository of the real programs has them.
    private const string Name = "COMMIT_EDITMSG", Content = "refs/heads";

    private readonly Run _run;
    private readonly Process _capture;
    private readonly ConcurrentQueue<string> _captured = new();

    /// <summary>Starts to capture. All traffic crosses the sandbox's own namespace, and none is encrypted.</summary>
    public PlaintextSearch(Run run)
    {
        if (!run.Options.Isolated || !Command.Exists("tcpdump") || !Command.Exists("python3"))
        {
            throw new SoakFailure("--search needs root, namespaces, tcpdump and python3");
        }
        _run = run;
        // The capture ends with its standard input. The large buffer is for bursts that the search cannot follow.
        const string Capture = "{ tcpdump -Z root -B 1048576 -ni any -w - inbound & read _; kill $!; }";
        _capture = Command.Start(["sh", "-c", $"{Capture} | {Filter}"], _captured.Enqueue);
    }

    /// <summary>While the replicas run.</summary>
    public void SearchMemory(Replica[] replicas) => Judge("the replicas' memory", replicas.Select(replica =>
        Command.Must("bash", "-c", $"python3 \"$0\" $1 | {Filter}",
            Path.Combine(_run.Options.Scripts, "dump-memory.py"), $"{replica.Pid}")));

    /// <summary>After they have stopped.</summary>
    public void SearchFilesAndTraffic(Replica[] replicas)
    {
        // tar skips holes: the image of a resized drive has many gigabytes of them.
        Judge("the replicas' files", replicas.Select(replica => Command.Must("bash", "-c",
            $"find \"$0\" -type f -exec tar -cPSf - {{}} + | {Filter}", replica.Machine.PathOf(replica.Directory))));
        Dispose();
        _run.Say(string.Join(", ", _captured.Where(line => line.Contains("packets", StringComparison.Ordinal))));
        Judge("the traffic", _captured);
    }

    public void Dispose()
    {
        _capture.StandardInput.Close();
        _capture.WaitForExit();
        // Its last lines may still be on their way.
        Thread.Sleep(500);
    }

    private void Judge(string place, IEnumerable<string> outputs)
    {
        string[] found = [.. outputs.SelectMany(output => output.Split('\n')).Intersect([Name, Content])];
        string result = $"a search of {place} has found {string.Join(" and ", found.DefaultIfEmpty("nothing"))}";
        if (found.Length != (_run.Options.IsEncrypted ? 0 : 2))
        {
            throw new SoakFailure(result);
        }
        _run.Say(result);
    }
}

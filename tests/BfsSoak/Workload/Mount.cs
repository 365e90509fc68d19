using System.Diagnostics;
using BfsSoak.Checking;
using BfsSoak.Machines;
using BfsSoak.Programs;

namespace BfsSoak.Workload;

/// <summary>One life of a mount, from "bfs mount" to the end of its relay, and the processes on it.</summary>
internal sealed class Mount
{
    private const string Eviction = "has evicted this mount";

    private readonly Run _run;
    private readonly Process _worker;
    private readonly Lock _lock = new();
    private readonly int _earlierEvictions;
    private int _readsAsked;
    private volatile bool _doomed;
    private volatile bool _finished;

    public Mount(Run run, Client client, string name)
    {
        (_run, Client, Name) = (run, client, name);
        _earlierEvictions = Evictions;
        client.Machine.Insist("mount", client.MountArguments);
        run.History.Add("soak", Step.Mounted, name, $"{(client.IsSquashed ? Client.Nobody : Posix.User)}");
        if (client.IsGuest)
        {
            run.History.Add("soak", Step.Guest, name);
        }
        _worker = Command.Start(run.CommandLine("worker", name, client.MountPoint), line =>
        {
            _finished |= line == Worker.Finish;
            run.History.Add("soak", Step.Note, name, line);
        });
    }

    public Client Client { get; }

    /// <summary>Also the name of the directory that it writes in.</summary>
    public string Name { get; }

    /// <summary>The random programs, once they are started.</summary>
    public ProgramProcess[] Programs { get; private set; } = [];

    /// <summary>Its relay was killed, or its client revoked or evicted.</summary>
    public bool IsDoomed => _doomed;

    public bool HasFinished => _finished;

    public bool HasLoggedEviction => Evictions > _earlierEvictions;

    public bool IsReading => !HasRead(_readsAsked);

    public IEnumerable<string> Writers => Enum.GetValues<FileKind>().Select(kind => Writer.ActorOf(Name, kind));

    private int Evictions => Client.Machine.RelayLog.AsSpan().Count(Eviction);

    public void StartPrograms() => Programs = [.. Enumerable.Range(0, RoundPlan.ProgramsPerMount)
        .Select(index => new ProgramProcess(_run, $"{Name}/p{index}", Client.MountPoint))];

    public void Doom()
    {
        _doomed = true;
        _run.History.Add("soak", Step.Doomed, Name);
    }

    /// <returns>A ticket for <see cref="HasRead"/>.</returns>
    public int Read(string path)
    {
        lock (_lock)
        {
            Tell(path);
            return ++_readsAsked;
        }
    }

    public bool HasRead(int ticket) => _run.Observer.ReadsOf($"{Name}/read") >= ticket;

    /// <summary>Runs a script in the drive's root until it succeeds. Only a fault may make it fail.</summary>
    /// <param name="path">What it works on: its $0.</param>
    public void Insist(string role, string script, string path, params string[] arguments) =>
        _run.Retry($"{path} on mount {Name}", () =>
        {
            _run.History.Add($"{Name}/{role}", Step.Open, path);
            Outcome outcome = Command.Run(
                ["env", "-C", Client.MountPoint, "bash", "-eo", "pipefail", "-c", script, path, .. arguments]);
            _run.History.Add($"{Name}/{role}", outcome.Failed ? Step.Error : Step.Note, path,
                outcome.Failed ? $"FAILED {outcome.Output}" : "done");
            return outcome.Failed ? outcome.Output : null;
        });

    public void Tell(string command)
    {
        lock (_lock)
        {
            try
            {
                _worker.StandardInput.WriteLine(command);
            }
            catch (IOException) when (_doomed)
            {
                // Its worker was killed.
            }
        }
    }

    public void Kill()
    {
        Doom();
        Client.Machine.Crash();
        _worker.Kill();
        Array.ForEach(Programs, p => p.Kill());
    }

    public void Unmount()
    {
        _worker.Kill();
        _worker.WaitForExit();
        Array.ForEach(Programs, p => p.End());
        Client.Machine.Insist("unmount", Client.MountPoint);
    }
}

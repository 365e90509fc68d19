using System.Diagnostics;
using BfsClient.Commands.Terminal;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Commands.Processes;

/// <summary>
/// Supervises this machine's replicas: restarts those that crash, but not those that an operator has stopped.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class ReplicaSupervisor(ClusterDirectory directory, ReplicaProcesses processes)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(2);

    /// <summary>Keeps a crash loop from loading the machine.</summary>
    private static readonly TimeSpan RestartInterval = TimeSpan.FromMinutes(1);

    /// <summary>The replicas that have been seen running.</summary>
    private readonly HashSet<ReplicaId> _seen = [];

    /// <summary>Runs until a signal, which stops the replicas, or until an operator has stopped all of them.</summary>
    /// <param name="ready">Called once the replicas that can start have started.</param>
    /// <exception cref="CommandException">None can be started, or not everything was saved at the end.</exception>
    public void Run(Action ready)
    {
        using var end = new ManualResetEventSlim();
        using var signals = new StopSignals(_ => end.Set());
        StartAll();
        ready();
        Stopwatch? restarted = null;
        ReplicaId[] missing = Missing();
        while (!end.Wait(PollInterval))
        {
            // A replica that is missing at two polls is not merely being stopped or recovered.
            ReplicaId[] before = missing;
            missing = Missing();
            if (missing.Length == processes.Local.Count && !missing.Any(IsWanted))
            {
                Output.Say("all replicas of this machine have been stopped");
                return;
            }
            ReplicaId[] dead = [.. missing.Intersect(before).Where(IsWanted)];
            if (dead.Length > 0 && (restarted is null || restarted.Elapsed >= RestartInterval))
            {
                Array.ForEach(dead, TryStart);
                restarted = Stopwatch.StartNew();
            }
        }
        processes.StopAll(Output.Say);
        Output.Say("stopped the replicas; their state is saved");
    }

    private ReplicaId[] Missing()
    {
        ReplicaId[] missing = [.. processes.Local.Where(id => processes.PidOf(id) is null)];
        _seen.UnionWith(processes.Local.Except(missing));
        return missing;
    }

    /// <summary>
    /// Starts them together, since after a power failure they may need the most advanced state among them. One that
    /// fails does not keep the others from running.
    /// </summary>
    private void StartAll()
    {
        ReplicaId[] missing = Missing();
        try
        {
            processes.Start(missing, keepGoing: true, Output.Say);
        }
        catch (CommandException e) when (missing.Length > 1)
        {
            Output.Warn(e.Message);
            Array.ForEach(missing, TryStart);
            if (Missing().Length == processes.Local.Count)
            {
                throw new CommandException("no replica of this machine can be started", e);
            }
        }
    }

    private void TryStart(ReplicaId id)
    {
        try
        {
            processes.Start([id], keepGoing: false, Output.Say);
            Output.Say($"started replica {id.Value}");
        }
        catch (CommandException e)
        {
            Output.Warn(e.Message);
        }
    }

    /// <summary>A monitor that is stopped removes its socket; one that crashes leaves it.</summary>
    private bool IsWanted(ReplicaId id) =>
        !_seen.Contains(id) || processes.MonitorOf(id) is not null || File.Exists(directory.MonitorSocket(id));
}

using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using BfsClient.Admin.Terminal;
using BfsCore;
using BfsCore.Hosting;

namespace BfsClient.Admin.Replicas;

/// <summary>
/// Keeps the replicas of this machine running: starts again what died, and leaves alone what an operator has stopped.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class ReplicaKeeper(ClusterDirectory directory, ReplicaProcesses processes)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(2);

    /// <summary>A replica that dies again and again is not to keep the machine busy.</summary>
    private static readonly TimeSpan RestartInterval = TimeSpan.FromMinutes(1);

    /// <summary>Those that have run.</summary>
    private readonly HashSet<ReplicaId> _seen = [];

    /// <summary>Until a signal comes, which stops the replicas, or all of them have been stopped.</summary>
    /// <param name="ready">Called when those that can have started.</param>
    /// <exception cref="CommandException">None can be started, or not everything was saved at the end.</exception>
    public void Run(Action ready)
    {
        using var end = new ManualResetEventSlim();
        void Stop(PosixSignalContext context)
        {
            context.Cancel = true;
            end.Set();
        }
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        StartAll();
        ready();
        Stopwatch? restarted = null;
        ReplicaId[] missing = Missing();
        while (!end.Wait(PollInterval))
        {
            // One that is missing twice is not just being stopped or recovered.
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
        processes.Stop(processes.Local.Where(id => processes.MonitorOf(id) is not null
            || processes.PidOf(id) is not null), Output.Say);
        Output.Say("stopped the replicas; their state is saved");
    }

    private ReplicaId[] Missing()
    {
        ReplicaId[] missing = [.. processes.Local.Where(id => processes.PidOf(id) is null)];
        _seen.UnionWith(processes.Local.Except(missing));
        return missing;
    }

    /// <summary>
    /// Together, since after a power failure they may have to go on from the most advanced state. One that cannot start
    /// does not keep the others from running.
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

    /// <summary>A recovery monitor that was told to stop, with its replica, takes its socket away.</summary>
    private bool IsWanted(ReplicaId id) =>
        !_seen.Contains(id) || processes.MonitorOf(id) is not null || File.Exists(directory.MonitorSocket(id));
}

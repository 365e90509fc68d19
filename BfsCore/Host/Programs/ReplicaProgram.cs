using System.Runtime.InteropServices;
using BfsCore.Host;
using BfsCore.Host.Programs;
using BfsCore.Hosting.KeyHolding;
using BfsCore.Hosting.Net;
using BfsCore.Platform.Logging;
using BfsCore.Supervisor;
using Microsoft.Extensions.Logging;

namespace BfsCore.Hosting;

/// <summary>
/// The entry point for a replica that runs as three processes: the replica, the holder of its private key, and the
/// recovery monitor, which starts both and verifies the program files (docs/operate/operating.md). A program needs only
///
///     return ReplicaProgram.Run(args, new ServiceDefinition("Counter", _ => new Counter()));
/// </summary>
public static class ReplicaProgram
{
    private const int CannotStart = 1;
    private const int Misused = 2;

    /// <summary>Runs the process that the arguments select ("--help" explains them) until it exits.</summary>
    /// <returns>The process's exit code.</returns>
    public static int Run(string[] args, ServiceDefinition service)
    {
        if (!OperatingSystem.IsLinux())
        {
            Console.Error.WriteLine("replicas run on Linux");
            return CannotStart;
        }
        ReplicaArguments? arguments = ReplicaArguments.Parse(args, out string error);
        if (arguments is null)
        {
            string usage = ReplicaArguments.Usage(InstalledProgram.OwnName);
            (error.Length > 0 ? Console.Error : Console.Out).WriteLine(
                error.Length > 0 ? $"{InstalledProgram.OwnName}: {error}\n\n{usage}" : usage);
            return error.Length > 0 ? Misused : 0;
        }
        var logger = TextLogger.ToStandardError(new ClusterDirectory(arguments.Cluster).LogFile(arguments.Id));
        try
        {
            var directory = new ClusterDirectory(arguments.Cluster);
            switch (arguments.Role)
            {
                case Role.KeyHolder:
                    KeyHolderProgram.Run(directory, arguments.Id, logger);
                    return 0;
                case Role.Monitor:
                    MonitorProgram.Run(directory, arguments.Id, arguments.Manifest, logger);
                    return 0;
                default:
                    return RunReplica(directory, arguments, service, logger);
            }
        }
        catch (KeyHolderException e)
        {
            return Fail(e, ReplicaArguments.KeyHolderGone, logger, channel: null);
        }
        catch (Exception e) when (e is ClusterFileException or ReplicaStartException or TransportException
            or IOException or UnauthorizedAccessException)
        {
            return Fail(e, CannotStart, logger, channel: null);
        }
        catch (Exception e)
        {
            // A bug: log everything that helps to find it.
            logger.LogCritical("replica {Id} fails: {Exception}", arguments.Id.Value, e);
            return ReplicaArguments.Failed;
        }
    }

    /// <returns>The exit code.</returns>
    [SupportedOSPlatform("linux")]
    private static int RunReplica(ClusterDirectory directory, ReplicaArguments arguments, ServiceDefinition service,
        ILogger logger)
    {
        PipeChannel? channel = arguments.Monitored ? new PipeChannel() : null;
        channel?.Send(new ControlLine { Kind = ControlLine.Booted });
        try
        {
            return RunReplica(directory, arguments, service, logger, channel);
        }
        catch (UnknownVersionException e)
        {
            return Fail(e, ReplicaArguments.Outdated, logger, channel);
        }
    }

    [SupportedOSPlatform("linux")]
    private static int RunReplica(ClusterDirectory directory, ReplicaArguments arguments, ServiceDefinition service,
        ILogger logger, PipeChannel? channel)
    {
        var start = new ReplicaStart(arguments.Recover, arguments.Vote, HoldsKey: false);
        using var replica = new RunningReplica(directory, arguments.Id, service, logger, channel, start);
        void Stop(PosixSignalContext context)
        {
            context.Cancel = true;
            replica.Stop();
        }
        using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        try
        {
            replica.Run();
            return replica.HasMoved ? ReplicaArguments.Moved : 0;
        }
        catch (IOException e) when (e is not KeyHolderException)
        {
            return Fail(e, ReplicaArguments.DiskFailed, logger, channel);
        }
        catch (ReplicaStartException e)
        {
            // The replica must not continue, and a restart would fail too.
            return Fail(e, CannotStart, logger, channel);
        }
    }

    private static int Fail(Exception failure, int exitCode, ILogger logger, IControlChannel? channel)
    {
        logger.LogError("{Message}", failure.Message);
        channel?.Send(new ControlLine { Kind = ControlLine.Failed, Problem = failure.Message });
        return exitCode;
    }
}

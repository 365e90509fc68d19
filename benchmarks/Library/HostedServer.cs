using BfsCore.Hosting;
using Microsoft.Extensions.Logging.Abstractions;

namespace BfsBench;

/// <summary>A replica of the <see cref="NullService"/> as users of the library run theirs.</summary>
internal static class HostedServer
{
    public const string Name = "hosted";

    /// <summary>Runs until the process is terminated or the benchmark dies.</summary>
    public static int Run(string path, int id)
    {
        int parent = Posix.ParentProcess();
        using var alone = new CancellationTokenSource();
        using var watch = new Timer(_ =>
        {
            if (Posix.ParentProcess() != parent)
            {
                alone.Cancel();
            }
        }, null, TimeSpan.Zero, TimeSpan.FromSeconds(1));
        ReplicaHost.RunAsync(path, id, new ServiceDefinition(nameof(NullService), _ => new NullService()),
            NullLogger.Instance, running: () => Console.WriteLine("begun"), alone.Token).GetAwaiter().GetResult();
        return 0;
    }
}

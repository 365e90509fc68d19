using BfsClient.Commands.Machine;
using BfsClient.Dashboard;
using BfsCore.Hosting;
using BfsCore.Platform.Logging;
using Microsoft.Extensions.Logging;

namespace BfsClient.Commands.Service;

/// <summary>A systemd unit that runs a bfs command as the owner of the cluster's directory.</summary>
/// <param name="Name">Also the name of its file.</param>
[SupportedOSPlatform("linux")]
internal sealed record ServiceUnit(string Name, string Text)
{
    private const string ClusterHeader = "# Cluster: ";

    private const string ServiceSection = "\n[Service]\n";
    private const string LevelSetting = "Environment=" + LogLevels.Variable + "=";

    private const string Prefix = "bfs-";

    public string Path => System.IO.Path.Combine(Systemd.UnitDirectory, Name);

    /// <summary>The level that the unit sets, if any.</summary>
    public LogLevel? LogLevel => LogLevels.Parse(Text.Split('\n')
        .FirstOrDefault(line => line.StartsWith(LevelSetting, StringComparison.Ordinal))?[LevelSetting.Length..]);

    /// <summary>
    /// This machine's replicas. A stop waits for them to save their state, and an OOM kill of one spares the others.
    /// </summary>
    public static ServiceUnit Replicas(ClusterDirectory directory, string owner, IReadOnlyList<string> program) =>
        Create(NameOfReplicas(directory), "BFS replicas of " + directory.Path, directory, owner,
            [.. program, "cluster", "start", "--foreground", "--cluster", directory.Path], order: "", """
            KillMode=mixed
            OOMPolicy=continue
            TimeoutStartSec=300
            TimeoutStopSec=150
            """);

    /// <summary>
    /// A mount. It is unmounted lazily, as the machine may be shutting down. The unmount may fail because the user has
    /// already unmounted; that must not count as a failure, which would mount it again. Units that come after
    /// remote-fs.target start after the mount and stop before it, as with any network file system.
    /// </summary>
    public static ServiceUnit Mount(ClusterDirectory directory, string owner, IReadOnlyList<string> program,
        string mountPoint, string options) =>
        Create(Systemd.UnitName(Prefix + "mount-", mountPoint), "BFS drive on " + mountPoint, directory, owner,
            [
                .. program, "mount", mountPoint, "--foreground", "--wait", "60", "--cluster", directory.Path,
                .. options.Length > 0 ? (string[])["-o", options] : [],
            ],
            order: $" {NameOfReplicas(directory)}\nBefore=remote-fs.target", $"""
            ExecStop=-{Systemd.CommandLine([.. program, "unmount", mountPoint, "--lazy", "--cluster", directory.Path])}
            RestartPreventExitStatus={Relays.RelayProcess.LossExitCode}
            TimeoutStopSec=60
            """);

    /// <summary>Metrics and a status page at an address.</summary>
    public static ServiceUnit Metrics(ClusterDirectory directory, string owner, IReadOnlyList<string> program,
        HttpAddress address) =>
        Create(Systemd.UnitName(Prefix + "metrics-", directory.Path), "BFS status of " + directory.Path,
            directory, owner,
            [
                .. program, "metrics",
                .. address.Address is null ? ["--port", $"{address.Port}"] : (string[])["--listen", $"{address}"],
                "--cluster", directory.Path,
            ],
            order: "", "NoNewPrivileges=yes");

    /// <summary>This unit with a log level: the given one, or else that of the installed unit it replaces.</summary>
    public ServiceUnit WithLogLevel(LogLevel? level, IEnumerable<ServiceUnit> installed) =>
        (level ?? installed.FirstOrDefault(unit => unit.Name == Name)?.LogLevel) is not { } chosen ? this : this with
        {
            Text = Text.Replace(ServiceSection, $"{ServiceSection}{LevelSetting}{LogLevels.NameOf(chosen)}\n",
                StringComparison.Ordinal),
        };

    public static IReadOnlyList<ServiceUnit> Installed(ClusterDirectory directory) =>
        [.. Installed().Where(unit => unit.BelongsTo(directory))];

    /// <summary>Earlier releases wrote the path as it was typed, perhaps with a slash at its end.</summary>
    public bool BelongsTo(ClusterDirectory directory) =>
        Text.Split('\n')[0].TrimEnd('/') == (ClusterHeader + Systemd.Line(directory.Path)).TrimEnd('/');

    public static IEnumerable<ServiceUnit> Installed() => !Directory.Exists(Systemd.UnitDirectory) ? []
        : Directory.EnumerateFiles(Systemd.UnitDirectory, Prefix + "*.service").Order(StringComparer.Ordinal)
            .Select(path => new ServiceUnit(System.IO.Path.GetFileName(path), File.ReadAllText(path)))
            .Where(unit => unit.Text.StartsWith(ClusterHeader, StringComparison.Ordinal));

    private static string NameOfReplicas(ClusterDirectory directory) =>
        Systemd.UnitName(Prefix + "replicas-", directory.Path);

    /// <summary>
    /// Units restart without limit: what they wait for, such as other machines, may be down for a long time.
    /// </summary>
    /// <param name="order">Continues the line "After=".</param>
    private static ServiceUnit Create(string name, string description, ClusterDirectory directory, string owner,
        IEnumerable<string> command, string order, string more) => new(name, $"""
            {ClusterHeader}{Systemd.Line(directory.Path)}
            [Unit]
            Description={Systemd.WithoutSpecifiers(Systemd.Line(description))}
            Wants=network-online.target
            After=network-online.target nss-lookup.target time-sync.target{order}
            RequiresMountsFor={Systemd.MountDependency(directory.Path)}
            StartLimitIntervalSec=0

            [Service]
            Type=notify
            User={Systemd.WithoutSpecifiers(owner)}
            ExecStart={Systemd.CommandLine(command)}
            Restart=on-failure
            RestartSec=5
            {more}

            [Install]
            WantedBy=multi-user.target

            """);
}

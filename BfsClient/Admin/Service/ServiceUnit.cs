using System.Runtime.Versioning;
using BfsCore.Hosting;
using BfsCore.Logging;
using Microsoft.Extensions.Logging;

namespace BfsClient.Admin.Service;

/// <summary>A unit of systemd that runs one of our commands as the owner of a cluster's directory.</summary>
/// <param name="Name">Of its file, too.</param>
[SupportedOSPlatform("linux")]
internal sealed record ServiceUnit(string Name, string Text)
{
    private const string ClusterMark = "# Cluster: ";

    private const string ServiceSection = "\n[Service]\n";
    private const string LevelSetting = "Environment=" + LogLevels.Variable + "=";

    /// <summary>All units of BFS begin so.</summary>
    private const string Prefix = "bfs-";

    public string Path => System.IO.Path.Combine(Systemd.UnitDirectory, Name);

    /// <summary>The level that the unit sets, if any.</summary>
    public LogLevel? LogLevel => LogLevels.Parse(Text.Split('\n')
        .FirstOrDefault(line => line.StartsWith(LevelSetting, StringComparison.Ordinal))?[LevelSetting.Length..]);

    /// <summary>
    /// The replicas of this machine. A stop has to wait for them to save their state, and while one is killed for its
    /// memory the others go on.
    /// </summary>
    public static ServiceUnit Replicas(ClusterDirectory directory, string owner, IReadOnlyList<string> program) =>
        Create(NameOfReplicas(directory), "BFS replicas of " + directory.Path, directory, owner,
            [.. program, "cluster", "start", "--foreground", "--cluster", directory.Path], after: "", """
            KillMode=mixed
            OOMPolicy=continue
            TimeoutStartSec=300
            TimeoutStopSec=150
            """);

    /// <summary>
    /// A mounted drive. It is detached even from programs that use it, as the machine may be going down. One that
    /// somebody has unmounted cannot be detached, which is no failure after which it would be mounted again.
    /// </summary>
    public static ServiceUnit Mount(ClusterDirectory directory, string owner, IReadOnlyList<string> program,
        string mountPoint, string options) =>
        Create(Systemd.UnitName(Prefix + "mount-", mountPoint), "BFS drive on " + mountPoint, directory, owner,
            [
                .. program, "mount", mountPoint, "--foreground", "--wait", "60", "--cluster", directory.Path,
                .. options.Length > 0 ? (string[])["-o", options] : [],
            ],
            after: " " + NameOfReplicas(directory), $"""
            ExecStop=-{Systemd.CommandLine([.. program, "unmount", mountPoint, "--lazy", "--cluster", directory.Path])}
            TimeoutStopSec=60
            """);

    /// <summary>Metrics and a status page on a local port.</summary>
    public static ServiceUnit Metrics(ClusterDirectory directory, string owner, IReadOnlyList<string> program,
        int port) =>
        Create(Systemd.UnitName(Prefix + "metrics-", directory.Path), "BFS status of " + directory.Path,
            directory, owner, [.. program, "metrics", "--port", $"{port}", "--cluster", directory.Path],
            after: "", "NoNewPrivileges=yes");

    /// <summary>This unit with a log level: the given one, or else that of the installed unit it replaces.</summary>
    public ServiceUnit WithLogLevel(LogLevel? level, IEnumerable<ServiceUnit> installed) =>
        (level ?? installed.FirstOrDefault(unit => unit.Name == Name)?.LogLevel) is not { } chosen ? this : this with
        {
            Text = Text.Replace(ServiceSection, $"{ServiceSection}{LevelSetting}{LogLevels.NameOf(chosen)}\n",
                StringComparison.Ordinal),
        };

    /// <summary>The units of a cluster that are installed.</summary>
    public static IReadOnlyList<ServiceUnit> Installed(ClusterDirectory directory) =>
        [.. Installed().Where(unit => unit.BelongsTo(directory))];

    /// <summary>Earlier releases wrote the path as it was typed, perhaps with a slash at its end.</summary>
    public bool BelongsTo(ClusterDirectory directory) =>
        Text.Split('\n')[0].TrimEnd('/') == (ClusterMark + Systemd.Line(directory.Path)).TrimEnd('/');

    /// <summary>Those of all clusters.</summary>
    public static IEnumerable<ServiceUnit> Installed() => !Directory.Exists(Systemd.UnitDirectory) ? []
        : Directory.EnumerateFiles(Systemd.UnitDirectory, Prefix + "*.service").Order(StringComparer.Ordinal)
            .Select(path => new ServiceUnit(System.IO.Path.GetFileName(path), File.ReadAllText(path)))
            .Where(unit => unit.Text.StartsWith(ClusterMark, StringComparison.Ordinal));

    private static string NameOfReplicas(ClusterDirectory directory) =>
        Systemd.UnitName(Prefix + "replicas-", directory.Path);

    /// <summary>
    /// They are started again for ever: what a service waits for, such as other machines, may take its time to come.
    /// </summary>
    private static ServiceUnit Create(string name, string description, ClusterDirectory directory, string owner,
        IEnumerable<string> command, string after, string more) => new(name, $"""
            {ClusterMark}{Systemd.Line(directory.Path)}
            [Unit]
            Description={Systemd.WithoutSpecifiers(Systemd.Line(description))}
            Wants=network-online.target
            After=network-online.target nss-lookup.target time-sync.target{after}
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

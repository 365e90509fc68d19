namespace BfsTests.Mounted.Differential;

/// <summary>A mount that is under test, whose top directory is empty.</summary>
/// <param name="Cluster">Runs commands for it.</param>
/// <param name="Model">A directory on ext4 that is like its top.</param>
/// <param name="Top">The mount point.</param>
/// <param name="Drive">The whole drive, on another mount whose kernel caches nothing.</param>
/// <param name="Path">Of the top, from the drive's root; empty if it is that.</param>
internal sealed record TestedMount(ClusterFixture Cluster, string Model, string Top, string Drive, string Path);

/// <summary>
/// Makes mounts of each kind, one at a time. They share a cluster; those whose top is the encrypted root of the drive
/// share a second one, because that cannot be undone.
/// </summary>
public sealed class KindsOfMount : IDisposable
{
    /// <summary>The kinds that need a client of their own.</summary>
    private const MountKind OfClient = MountKind.Confined | MountKind.Limited;

    private const string Confinement = "confined";

    /// <summary>Gives a top directory an owner that a limited client may be, and no earlier test's state.</summary>
    private const string Reset = """
        setfacl -bk .; chown 1:1 .; chmod 00777 .; touch .; setfattr -n user.0 .; setfattr -n user.1 .
        """;

    private readonly Dictionary<bool, Drive> _drives = [];

    public void Dispose()
    {
        foreach (Drive drive in _drives.Values)
        {
            drive.Dispose();
        }
    }

    /// <summary>Ends the mount that it made last on that cluster.</summary>
    internal TestedMount Mount(MountKind kind)
    {
        string subdirectory = kind.HasFlag(MountKind.Subdir) ? "/part" : "";
        string path = (kind.HasFlag(MountKind.Confined) ? $"/{Confinement}" : "") + subdirectory;
        bool isRootEncrypted = kind.HasFlag(MountKind.Encrypted) && path == "";
        Drive drive = _drives.TryGetValue(isRootEncrypted, out Drive? started) ? started : Start(isRootEncrypted);
        drive.Clear();
        drive.SetLayout(kind.HasFlag(MountKind.Coded) ? "coded" : "copies");
        string top = drive.Whole + path, client = drive.ClientFor(kind & OfClient);
        Directory.CreateDirectory(top);
        if (kind.HasFlag(MountKind.Encrypted) && !isRootEncrypted)
        {
            drive.Encrypt(top);
        }
        if (kind.HasFlag(MountKind.Encrypted))
        {
            drive.Cluster.Grant(top, client);
        }
        if (kind.HasFlag(MountKind.Quota))
        {
            drive.SetQuotas(top);
        }
        drive.Cluster.Work(top, Reset);
        drive.Cluster.Work(drive.Model, Reset);
        drive.Mount(client, subdirectory == "" ? "allow_other" : $"allow_other,subdir={subdirectory}");
        return new TestedMount(drive.Cluster, drive.Model, drive.Tested, drive.Whole, path);
    }

    private Drive Start(bool isRootEncrypted)
    {
        Drive drive = new(new ClusterFixture());
        _drives.Add(isRootEncrypted, drive);
        drive.Start();
        if (isRootEncrypted)
        {
            drive.Bfs("encryption", "enable", drive.Whole);
        }
        return drive;
    }

    private sealed class Drive(ClusterFixture cluster) : IDisposable
    {
        private readonly List<string[]> _quotas = [];
        private string _layout = "copies";
        private LoopDisks? _disk;
        private bool _isMounted;
        private string? _encrypted;

        public ClusterFixture Cluster => cluster;

        public string Whole => cluster.PathOf("whole");

        public string Model => cluster.PathOf("local/top");

        public string Tested { get; } = cluster.NewMountPoint("tested");

        public void Bfs(params string[] arguments) => cluster.Bfs(arguments).Succeeded();

        public void Start()
        {
            cluster.Start("--size", "1G", "--clients", "1", "--data", _layout)
                .Mount("whole", "-o", "attr_timeout=0,entry_timeout=0");
            _disk = new LoopDisks(cluster.PathOf("images"), [cluster.PathOf("local")], megabytes: 512, "ext4");
            cluster.Work(Whole, $"chmod 755 ..; mkdir {Model}");
        }

        public void Dispose()
        {
            _disk?.Dispose();
            cluster.Dispose();
        }

        public void Clear()
        {
            if (_isMounted)
            {
                Bfs("unmount", Tested);
                _isMounted = false;
            }
            _quotas.ForEach(subject => Bfs(["quota", "clear", .. subject]));
            _quotas.Clear();
            cluster.Work(Whole, $"find . {Model} -mindepth 1 -delete; setfacl -bk .; chmod 00755 .");
            if (_encrypted is not null)
            {
                Bfs("encryption", "accept", _encrypted);
                _encrypted = null;
            }
        }

        /// <summary>Until the next <see cref="Clear"/>.</summary>
        public void Encrypt(string directory)
        {
            Bfs("encryption", "enable", directory);
            _encrypted = directory;
        }

        public void SetLayout(string layout)
        {
            if (layout != _layout)
            {
                Bfs("cluster", "set", "data", layout);
                _layout = layout;
            }
        }

        /// <summary>They are far above what a test uses, since ext4 has none.</summary>
        public void SetQuotas(string top)
        {
            _quotas.AddRange([top], [top, "--user", "1"]);
            _quotas.ForEach(subject => Bfs(["quota", "set", .. subject, "--space", "500M", "--files", "10000"]));
        }

        /// <summary>Adds it if it is missing.</summary>
        public string ClientFor(MountKind kind)
        {
            string name = $"kind{(int)kind}";
            if (!cluster.Config.Clients.Any(client => client.Name == name))
            {
                string[] confinement = kind.HasFlag(MountKind.Confined) ? ["--subdir", Confinement] : [];
                string[] limits = kind.HasFlag(MountKind.Limited)
                    ? "--uid 1 --uid 2 --uid 3 --gid 1 --gid 2 --gid 3".Split(' ') : [];
                Bfs(["client", "add", "--name", name, .. confinement, .. limits]);
            }
            return $"{cluster.Config.Clients.Single(client => client.Name == name).Id.Value}";
        }

        public void Mount(string client, string options)
        {
            Bfs("mount", Tested, "--client", client, "-o", options);
            _isMounted = true;
        }
    }
}

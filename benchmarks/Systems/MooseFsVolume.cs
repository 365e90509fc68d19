namespace BfsBench;

/// <summary>
/// MooseFS with three local chunk servers, each with a full copy. Its servers reject loopback addresses, so they run in
/// their own network namespace.
/// </summary>
internal sealed class MooseFsVolume : IFileSystemUnderTest
{
    private const int Copies = 3;

    /// <summary>Not those that the master listens on, which follow 9419.</summary>
    private const int FirstPort = 9431;

    private static readonly string s_address = HostNetwork.AddressOf(0);
    private Scratch? _scratch;
    private HostNetwork? _network;

    public string Name => SystemNames.MooseFs;

    public string? WhyNot() =>
        new[] { "mfsmaster", "mfschunkserver", "mfsmount" }.Any(p => ChildProgram.Find(p) is null)
            ? "it is not installed (packages moosefs-master, moosefs-chunkserver, moosefs-client)"
            : HostNetwork.WhyNot();

    public string Start()
    {
        _scratch = new Scratch("moosefs");
        _network = new HostNetwork(1);
        File.Copy("/var/lib/mfs/metadata.mfs.empty", Path.Combine(_scratch.Make("master"), "metadata.mfs"));
        Run("mfsmaster", "-c", Write("master.cfg", $"""
            EXPORTS_FILENAME = {Write("exports.cfg", $"{s_address} / rw,admin,maproot=0:0")}
            MATOML_LISTEN_HOST = {s_address}
            MATOCS_LISTEN_HOST = {s_address}
            MATOCL_LISTEN_HOST = {s_address}
            """, "master"), "start");
        for (int i = 1; i <= Copies; i++)
        {
            Run("mfschunkserver", "-c", Write($"server{i}.cfg", $"""
                HDD_CONF_FILENAME = {Write($"disk{i}.cfg", _scratch.Make($"disk{i}"))}
                MASTER_HOST = {s_address}
                BIND_HOST = {s_address}
                CSSERV_LISTEN_HOST = {s_address}
                CSSERV_LISTEN_PORT = {FirstPort + i}
                """, $"server{i}"), "start");
        }
        string mountPoint = _scratch.Make("drive");
        Run("mfsmount", mountPoint, "-H", s_address);
        Mounts.WaitFor(mountPoint, "mfsmount");
        Run("mfssetgoal", "-r", $"{Copies}", mountPoint);
        return mountPoint;
    }

    public void Report(Results results)
    {
    }

    public void Dispose()
    {
        // This also kills the servers, whose arguments contain a path in the directory.
        _scratch?.Dispose();
        _network?.Dispose();
    }

    private void Run(string program, params string[] arguments) =>
        ChildProgram.Run(_network!.On(0, ChildProgram.Find(program)!, arguments));

    /// <param name="data">Also the settings of a server, which keeps its data in this directory.</param>
    private string Write(string name, string text, string? data = null)
    {
        string path = _scratch!.In(name);
        File.WriteAllText(path, data is null ? text + "\n" : $"""
            WORKING_USER = root
            WORKING_GROUP = root
            LOCK_MEMORY = 0
            DATA_PATH = {_scratch.Make(data)}
            {text}

            """);
        return path;
    }
}

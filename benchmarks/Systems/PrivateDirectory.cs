namespace BfsBench;

/// <summary>A directory on a new drive: plain, encrypted, or with gocryptfs on top.</summary>
/// <param name="name">One of <see cref="SystemNames.Private"/>.</param>
internal sealed class PrivateDirectory(string name) : IFileSystemUnderTest
{
    private readonly BfsMount _drive = new(name, [], change: null);
    private string? _stacked;

    public string Name => name;

    public long? DiskBytes => _drive.DiskBytes;

    public IEnumerable<int> Processes => _drive.Processes;

    public string? WhyNot() =>
        _drive.WhyNot() ?? (name == SystemNames.Gocryptfs ? Needs.Programs("gocryptfs", "gocryptfs") : null);

    public string Start()
    {
        string directory = Directory.CreateDirectory(Path.Combine(_drive.Start(), "private")).FullName;
        if (name == SystemNames.Encrypted)
        {
            _drive.Bfs("encryption", "enable", directory);
        }
        return name == SystemNames.Gocryptfs ? _stacked = MountGocryptfs(directory) : directory;
    }

    public void Report(Results results)
    {
    }

    public void Dispose()
    {
        if (_stacked is not null)
        {
            // It has files of the drive open.
            Scratch.KillMount(_stacked);
            _stacked = null;
        }
        _drive.Dispose();
    }

    /// <summary>On a drive that several machines mount, gocryptfs needs -sharedstorage.</summary>
    private string MountGocryptfs(string directory)
    {
        string mountPoint = _drive.MakeScratch("gocryptfs"), password = mountPoint + ".password";
        File.WriteAllText(password, "benchmark");
        ChildProgram.Run("gocryptfs", "-q", "-passfile", password, "-init", directory);
        ChildProgram.Run(ChildProgram.Detached("gocryptfs",
            ["-q", "-passfile", password, "-sharedstorage", directory, mountPoint]));
        return mountPoint;
    }
}

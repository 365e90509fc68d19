using BfsCore.Model.Configuration;

namespace BfsBench;

/// <summary>A drive whose replicas and mounts are on separate hosts.</summary>
/// <param name="program">The bfs command.</param>
/// <param name="clients">How many mounts there can be; null for the default.</param>
/// <param name="quality">Of the <see cref="Wire"/> between the hosts; null for a bridge.</param>
internal sealed class DistantDrive(string name, string program, int? clients, WireQuality? quality)
    : IFileSystemUnderTest
{
    private DriveOverHosts? _drive;

    public string Name => name;

    /// <summary>How it keeps large files; null for the program's default.</summary>
    public DataLayout? Data { get; init; }

    /// <summary>Whether the wire spares the packets between the replicas.</summary>
    public bool IsOnOneSite { get; init; }

    public Func<int, string> AddMount => index => _drive!.AddMount(index);

    public Action<string> Kill => Scratch.KillMount;

    public IEnumerable<int> Processes => _drive!.Processes;

    public HostNetwork? Network => _drive!.Network;

    public string? WhyNot() => BfsMount.WhyNot(program) ?? HostNetwork.WhyNot();

    public string Start()
    {
        _drive = new DriveOverHosts(config => Data is { } data ? config with { Data = data } : config, clients: clients,
            program: program, isBridged: quality is null);
        if (quality is { } given)
        {
            _drive.Wire.Quality = given;
            _drive.Wire.DistantHost = IsOnOneSite ? DriveOverHosts.ClientHost : null;
        }
        return _drive.MountPoint;
    }

    public void Report(Results results)
    {
    }

    public void Dispose()
    {
        _drive?.Dispose();
        _drive = null;
    }
}

namespace BfsClient.Mount.Vfs;

/// <summary>What a relay mounts, and where.</summary>
/// <param name="MountPoint">
/// An existing directory; absolute, without symbolic links. On Windows also a drive letter: "B:\".
/// </param>
internal sealed record RelayOptions(string MountPoint, MountOptions Mount)
{
    /// <summary>How long the replicas may take to answer the first operation, milliseconds.</summary>
    public int ConnectMillis { get; init; } = 30_000;

    /// <summary>How long a relay that was unmounted waits for the last operations, milliseconds.</summary>
    public int DrainMillis { get; init; } = 30_000;

    /// <summary>Mount through fusermount3 though the caller is root.</summary>
    public bool ViaHelper { get; init; }

    /// <summary>The users that the replicas let this client act as; empty: any.</summary>
    public IReadOnlyList<uint> Users { get; init; } = [];

    /// <summary>What the replicas let this client do; null if that is everything.</summary>
    public BfsCore.ClientInfo? Rights { get; init; }

    /// <inheritdoc cref="BfsCore.ClientInfo.SilenceSeconds"/>
    internal int SilenceSeconds { get; init; }

    /// <inheritdoc cref="BfsClient.Mount.Vfs.MountStackOptions.Key"/>
    internal BfsClient.Mount.Vfs.ClientKey? Key { get; init; }

    /// <inheritdoc cref="BfsClient.Mount.Vfs.MountStackOptions.ChangeStore"/>
    internal BfsClient.Mount.WriteBack.IChangeStore? ChangeStore { get; init; }

    /// <inheritdoc cref="BfsClient.Mount.Vfs.MountStackOptions.Pins"/>
    internal BfsClient.Mount.Vfs.IPinStore? Pins { get; init; }

    /// <summary>The drive's serial number on Windows.</summary>
    public uint VolumeSerial { get; init; }
}

namespace BfsClient.FileSystem;

/// <summary>The released form of <see cref="Vfs.MountStackOptions"/>.</summary>
/// <param name="Housekeeping">The user of operations without a caller.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record FileSystemOptions(long AttributeMicros, bool Strict, Caller Housekeeping,
    bool SyncsOnClose = false)
{
    public FileSystemOptions(long AttributeMicros, bool Strict, Caller Housekeeping)
        : this(AttributeMicros, Strict, Housekeeping, SyncsOnClose: false)
    {
    }

    public void Deconstruct(out long AttributeMicros, out bool Strict, out Caller Housekeeping) =>
        (AttributeMicros, Strict, Housekeeping, _) = this;
}

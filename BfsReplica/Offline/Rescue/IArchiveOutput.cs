namespace BfsReplica.Offline.Rescue;

/// <summary>Where an archive goes. Each call may throw an <see cref="IOException"/>.</summary>
internal interface IArchiveOutput
{
    /// <summary>Called before the first write, with the archive's size. Damaged files may add to it.</summary>
    void Begin(long sizeBytes);

    void Write(ReadOnlySpan<byte> bytes);

    void End();
}

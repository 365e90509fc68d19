using BfsTests.Mounted.InProcess;

namespace BfsTests.Mounted;

/// <summary>Skips where drives cannot be mounted, and says why.</summary>
internal sealed class MountedFactAttribute : FactAttribute
{
    public MountedFactAttribute() => Skip = MountedDrive.Unavailable;
}

/// <inheritdoc cref="MountedFactAttribute"/>
internal sealed class MountedTheoryAttribute : TheoryAttribute
{
    public MountedTheoryAttribute() => Skip = MountedDrive.Unavailable;
}

internal sealed class RootFactAttribute : FactAttribute
{
    public RootFactAttribute() => Skip = Environment.IsPrivilegedProcess ? null : "only root can make namespaces";
}

namespace BfsTests.Mounted.Differential;

/// <summary>What sets a mount apart from a plain one.</summary>
[Flags]
internal enum MountKind
{
    Plain = 0,
    Subdir = 1,
    Confined = 2,

    /// <summary>Its client may act only as users 1 to 3.</summary>
    Limited = 4,
    Quota = 8,
    Encrypted = 16,
    Coded = 32,
}

namespace BfsClient.Mount.Windows;

/// <summary>The flags of LockFileEx, with Windows' values.</summary>
[Flags]
internal enum LockOptions : uint
{
    None = 0,
    FailImmediately = 1,
    Exclusive = 2,
}

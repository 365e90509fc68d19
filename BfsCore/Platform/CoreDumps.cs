namespace BfsCore.Platform;

internal static class CoreDumps
{
    /// <summary>Before a process gets the key of an encrypted directory: Linux then dumps none of its memory.</summary>
    public static void ExcludeMemory()
    {
        const string Filter = "/proc/self/coredump_filter";
        // A kernel that cannot dump has no filter.
        if (OperatingSystem.IsLinux() && File.Exists(Filter))
        {
            using FileStream filter = new(Filter, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            filter.Write("0"u8);
        }
    }
}

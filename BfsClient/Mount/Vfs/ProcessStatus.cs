using System.Globalization;

namespace BfsClient.Mount.Vfs;

/// <summary>
/// Reads /proc/PID/status of a calling thread. A thread that is not visible has no groups, signals or capabilities.
/// </summary>
internal static class ProcessStatus
{
    private const ulong KillSignal = 1UL << (9 - 1);

    /// <summary>Supplementary groups.</summary>
    public static uint[] Groups(uint pid) => ParseGroups(Read(pid));

    /// <summary>
    /// Whether the thread is about to die: of SIGKILL, or of another signal that ends it, which the kernel turns into
    /// SIGKILL for every thread.
    /// </summary>
    public static bool IsKilled(uint pid) => pid != 0 && ParseKilled(Read(pid));

    /// <summary>
    /// Whether a thread that waits for a FUSE reply has received a signal. After its first signal, such a thread sleeps
    /// uninterruptibly (request_wait_answer).
    /// </summary>
    public static bool IsSignalled(uint pid) => pid != 0 && Field(Read(pid), "State:").StartsWith('D');

    /// <summary>Effective capabilities, in the thread's own user namespace.</summary>
    /// <param name="uid">The user of its call.</param>
    public static Capabilities CapabilitiesOf(uint pid, uint uid) => ParseCapabilities(Read(pid), uid);

    /// <summary>None if the call runs under other credentials than the thread's own, as those of nfsd do.</summary>
    internal static Capabilities ParseCapabilities(string status, uint uid) =>
        Field(status, "Uid:").Split('\t') is [_, _, _, var forFiles]
            && forFiles == uid.ToString(CultureInfo.InvariantCulture) ? (Capabilities)Mask(status, "CapEff:") : 0;

    internal static uint[] ParseGroups(string status)
    {
        List<uint> groups = [];
        foreach (string word in Field(status, "Groups:").Split(' ', StringSplitOptions.RemoveEmptyEntries))
        {
            if (uint.TryParse(word, NumberStyles.None, CultureInfo.InvariantCulture, out uint group))
            {
                groups.Add(group);
            }
        }
        return [.. groups];
    }

    internal static bool ParseKilled(string status) =>
        ((Mask(status, "SigPnd:") | Mask(status, "ShdPnd:")) & KillSignal) != 0;

    private static ulong Mask(string status, string field) =>
        ulong.TryParse(Field(status, field), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture,
            out ulong mask)
            ? mask
            : 0;

    private static string Field(string status, string name)
    {
        int at = status.IndexOf("\n" + name, StringComparison.Ordinal);
        if (at < 0)
        {
            return "";
        }
        int start = at + 1 + name.Length;
        int end = status.IndexOf('\n', start);
        return (end < 0 ? status[start..] : status[start..end]).Trim();
    }

    private static string Read(uint pid)
    {
        try
        {
            return File.ReadAllText(string.Create(CultureInfo.InvariantCulture, $"/proc/{pid}/status"));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return "";
        }
    }
}

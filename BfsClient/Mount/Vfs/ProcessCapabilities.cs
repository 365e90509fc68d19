using System.Globalization;

namespace BfsClient.Mount.Vfs;

/// <summary>Those of capabilities(7) that concern files, as bits of CapEff.</summary>
[Flags]
internal enum Capabilities : ulong
{
    None = 0,
    Chown = 1 << 0,
    DacOverride = 1 << 1,
    DacReadSearch = 1 << 2,
    Fowner = 1 << 3,
    Fsetid = 1 << 4,
    SysAdmin = 1 << 21,
    Setfcap = 1ul << 31,
}

/// <summary>
/// A thread's effective capabilities, and the users and groups of its user namespace. Capabilities apply only to files
/// of those users and groups (capable_wrt_inode_uidgid). /proc does not show the capabilities that overlayfs lends a
/// thread for one call.
/// </summary>
internal sealed class ProcessCapabilities(Capabilities effective, IdRange[] users, IdRange[] groups)
{
    public static readonly ProcessCapabilities None = new(Capabilities.None, [], []);

    /// <summary>Whether it has one of these for a file.</summary>
    public bool HasAny(Capabilities wanted, in FileAttributes file) =>
        (effective & wanted) != 0 && Maps(users, file.Uid) && Maps(groups, file.Gid);

    /// <summary>Reads the capabilities of a thread that waits for a reply; none if the thread is not visible.</summary>
    public static ProcessCapabilities Of(Caller caller)
    {
        Capabilities effective = ProcessStatus.CapabilitiesOf(caller.Pid, caller.Uid);
        return effective == Capabilities.None ? None
            : new(effective, ReadMap(caller.Pid, "uid_map"), ReadMap(caller.Pid, "gid_map"));
    }

    /// <summary>The identifiers of a uid_map or gid_map, as the reader's namespace numbers them.</summary>
    /// <param name="own">This process's own map. If the two are equal the namespace is ours, and the second column has
    /// its parent's numbers.</param>
    internal static IdRange[] ParseMap(string map, string own) =>
    [
        .. map.Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => Array.ConvertAll(line.Split(' ', StringSplitOptions.RemoveEmptyEntries),
                word => uint.Parse(word, CultureInfo.InvariantCulture)))
            .Select(line => new IdRange(line[map == own ? 0 : 1], line[2])),
    ];

    private static bool Maps(IdRange[] ranges, uint id) =>
        Array.Exists(ranges, range => id >= range.First && id - range.First < range.Count);

    private static IdRange[] ReadMap(uint pid, string name)
    {
        try
        {
            return ParseMap(File.ReadAllText($"/proc/{pid}/{name}"), File.ReadAllText($"/proc/self/{name}"));
        }
        catch (FileNotFoundException) when (!File.Exists($"/proc/self/{name}"))
        {
            // A kernel without user namespaces.
            return [new IdRange(0, uint.MaxValue)];
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }
}

internal readonly record struct IdRange(uint First, uint Count);

using System.Diagnostics;
using System.Runtime.InteropServices;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Mounts;

/// <summary>The quotas of the drive that holds a file, accessed through its mount.</summary>
[SupportedOSPlatform("linux")]
internal sealed unsafe class MountedQuotas : IDisposable
{
    private static readonly TimeSpan s_agreeTime = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(50);

    private readonly string _path;
    private readonly int _descriptor;

    // Cached paths of directories.
    private readonly Dictionary<ulong, (ulong Parent, string Name)?> _names = [];

    public MountedQuotas(string path)
    {
        _path = path;
        _descriptor = Native.OpenAt(Native.WorkingDirectory, [.. RawPath.Encode(path), 0],
            Native.OpenCloseOnExec | Native.OpenNonBlocking);
        if (_descriptor < 0)
        {
            throw new CommandException($"{path}: {Native.ErrorText(Marshal.GetLastPInvokeError())}");
        }
    }

    public void Dispose() => Native.Close(_descriptor);

    /// <exception cref="CommandException">The message says why not.</exception>
    public void Set(uint? user, ulong mostBytes, ulong mostFiles)
    {
        QuotaKind kind = user is null ? QuotaKind.Directory : QuotaKind.User;
        QuotaChange change = new((uint)kind, user ?? 0, mostBytes, mostFiles);
        if (Control(QuotaCalls.Set, &change) < 0)
        {
            throw Refused((Errno)Marshal.GetLastPInvokeError());
        }
    }

    /// <summary>A new drive's replicas take a second to agree on a protocol version that has quotas.</summary>
    private int Control(nuint call, void* buffer)
    {
        long begun = Stopwatch.GetTimestamp();
        int result = Native.Control(_descriptor, call, buffer);
        while (result < 0 && (Errno)Marshal.GetLastPInvokeError() == Errno.EOPNOTSUPP
            && Stopwatch.GetElapsedTime(begun) < s_agreeTime)
        {
            Thread.Sleep(s_pause);
            result = Native.Control(_descriptor, call, buffer);
        }
        return result;
    }

    public List<QuotaEntry> List()
    {
        List<QuotaEntry> all = [];
        byte* buffer = stackalloc byte[QuotaCalls.ListBytes];
        for (ulong next = 0; next != ulong.MaxValue;)
        {
            *(ulong*)buffer = next;
            int length = Control(QuotaCalls.List, buffer);
            if (length < sizeof(ulong))
            {
                throw Refused((Errno)Marshal.GetLastPInvokeError());
            }
            WireReader reader = new(new ReadOnlySpan<byte>(buffer, length));
            for (next = reader.U64(); reader.Remaining > 0;)
            {
                all.Add(QuotaEntry.Read(ref reader));
            }
        }
        return all;
    }

    /// <summary>A directory's path from the drive's root, without the parts that the caller may not read.</summary>
    public string PathOf(FileHandle directory)
    {
        string path = "";
        for (ulong at = directory.Packed; at != FileHandle.Root.Packed;)
        {
            if (!_names.TryGetValue(at, out (ulong Parent, string Name)? found))
            {
                _names[at] = found = FindName(at);
            }
            if (found is not { } known)
            {
                return "..." + path;
            }
            if (known.Parent == at)
            {
                // The top of a confined client.
                break;
            }
            (at, path) = (known.Parent, "/" + known.Name + path);
        }
        return path.Length == 0 ? "/" : path;
    }

    private (ulong Parent, string Name)? FindName(ulong directory)
    {
        byte* buffer = stackalloc byte[QuotaCalls.NameBytes];
        *(ulong*)buffer = directory;
        int nameBytes = Native.Control(_descriptor, QuotaCalls.Name, buffer) - sizeof(ulong);
        return nameBytes <= 0 ? null
            : (*(ulong*)buffer, PrintableName.Of(new ReadOnlySpan<byte>(buffer + sizeof(ulong), nameBytes)));
    }

    private CommandException Refused(Errno error) => new(error switch
    {
        Errno.ENOTTY => $"{_path} is not on a drive of BFS",
        Errno.EPERM or Errno.EACCES => "only root sets limits, on a mount whose root may act as root",
        Errno.EBUSY => $"{_path} is in a limited directory, or has one below it: limits of directories do not nest. "
            + "Or a restore is running, during which no directory gains or loses a limit (bfs snapshot list)",
        Errno.EROFS => $"{_path} is in a snapshot, which has no limits, or the drive is sealed",
        Errno.ENODATA => "there is no such limit",
        _ => $"{_path}: {Native.ErrorText((int)error)}",
    });
}

using System.Runtime.InteropServices;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Rewriting;

/// <summary>A regular file or a directory, by its name in an open directory.</summary>
/// <param name="Name">With its terminating zero.</param>
/// <param name="Path">Printable.</param>
[SupportedOSPlatform("linux")]
internal sealed record TreeEntry(int Directory, byte[] Name, string Path, Native.FileStatus Status)
{
    /// <summary>Only a path that the user has given may be a symbolic link.</summary>
    public bool FollowsLink => Directory == Native.WorkingDirectory;

    public uint Type => Status.Mode & ModeBits.TypeMask;

    /// <returns>A descriptor for reading; negative on failure.</returns>
    public int Open() => Native.OpenAt(Directory, Name,
        Native.OpenCloseOnExec | Native.OpenNonBlocking | (FollowsLink ? 0 : Native.OpenNoFollow));
}

/// <summary>What a walk visits in a directory.</summary>
internal enum Descent
{
    None,
    Directories,
    All,
}

/// <summary>
/// Visits the regular files at or below a path, on its file system only. Names are bytes, and need not be UTF-8. No
/// listing of a drive shows its snapshots.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed unsafe class FileTree
{
    /// <summary>Where struct dirent of 64-bit Linux has its name.</summary>
    private const int NameOffset = 19;

    /// <summary>Its type, and the values of that for which the entry may be a directory.</summary>
    private const int TypeOffset = 18, UnknownType = 0, DirectoryType = 4;

    /// <exception cref="CommandException">The path is no regular file or directory.</exception>
    public FileTree(string path)
    {
        byte[] bytes = RawPath.Encode(path);
        // It puts a slash before every name.
        string shown = PrintableName.OfPath(bytes)[1..];
        Root = Find(Native.WorkingDirectory, bytes, shown)
            ?? throw new CommandException($"{shown}: {Native.ErrorText(Marshal.GetLastPInvokeError())}");
        if (Root.Type is not (ModeBits.Regular or ModeBits.Directory))
        {
            throw new CommandException($"{shown} is neither a regular file nor a directory");
        }
    }

    public TreeEntry Root { get; }

    /// <param name="fail">Gets each path that cannot be examined or listed.</param>
    /// <param name="enter">Gets each directory before it is listed.</param>
    public void Walk(Action<TreeEntry> visit, Action<string, Errno> fail, Func<TreeEntry, Descent>? enter = null) =>
        Walk(Root, visit, fail, enter ?? (_ => Descent.All));

    private static Errno LastError => (Errno)Marshal.GetLastPInvokeError();

    private static TreeEntry? Find(int directory, ReadOnlySpan<byte> name, string path)
    {
        byte[] terminated = [.. name, 0];
        int flags = directory == Native.WorkingDirectory ? 0 : Native.AtNoFollow | Native.AtNoAutomount;
        return Native.StatusAt(directory, terminated, flags, Native.StatusTypeAndSize, out Native.FileStatus status) < 0
            ? null : new TreeEntry(directory, terminated, path, status);
    }

    private void Walk(TreeEntry entry, Action<TreeEntry> visit, Action<string, Errno> fail,
        Func<TreeEntry, Descent> enter)
    {
        if (entry.Status.Device != Root.Status.Device)
        {
            return;
        }
        if (entry.Type == ModeBits.Regular)
        {
            visit(entry);
        }
        else if (entry.Type == ModeBits.Directory)
        {
            WalkDirectory(entry, visit, fail, enter);
        }
    }

    private void WalkDirectory(TreeEntry directory, Action<TreeEntry> visit, Action<string, Errno> fail,
        Func<TreeEntry, Descent> enter)
    {
        Descent descent = enter(directory);
        if (descent == Descent.None)
        {
            return;
        }
        int descriptor = directory.Open();
        nint listing = descriptor < 0 ? 0 : Native.OpenListing(descriptor);
        if (listing == 0)
        {
            fail(directory.Path, LastError);
            Native.Close(descriptor);
            return;
        }
        try
        {
            for (byte* next = Native.ReadListing(listing); next is not null; next = Native.ReadListing(listing))
            {
                ReadOnlySpan<byte> name = MemoryMarshal.CreateReadOnlySpanFromNullTerminated(next + NameOffset);
                if (name.SequenceEqual("."u8) || name.SequenceEqual(".."u8)
                    || (descent == Descent.Directories && next[TypeOffset] is not (UnknownType or DirectoryType)))
                {
                    continue;
                }
                string path = $"{directory.Path.TrimEnd('/')}/{PrintableName.Of(name)}";
                if (Find(descriptor, name, path) is { } child)
                {
                    Walk(child, visit, fail, enter);
                }
                else
                {
                    fail(path, LastError);
                }
            }
            if (LastError != Errno.Ok)
            {
                fail(directory.Path, LastError);
            }
        }
        finally
        {
            _ = Native.CloseListing(listing);
        }
    }
}

using System.Runtime.InteropServices;
using BfsClient.Mount.Fuse;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Rewriting;

/// <summary>Has the mount move encrypted files and names to their newest key.</summary>
/// <param name="fail">Gets each path that was left.</param>
/// <param name="progress">Gets the path after each step.</param>
[SupportedOSPlatform("linux")]
internal sealed unsafe class KeyMover(Action<string, Errno> fail, Action<string> progress)
{
    /// <summary>How often a step is tried if the file changes.</summary>
    private const int MaxAttempts = 3;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    public bool HasMetEncryption { get; private set; }

    /// <summary>The files and directories in which something was under an earlier key.</summary>
    public long Moved { get; private set; }

    public void Move(FileTree tree) => tree.Walk(file => Move(file), fail, directory => Move(directory) switch
    {
        Errno.ENODATA => Descent.Directories,
        // Nothing below it would fare better.
        Errno.ENOTTY or Errno.ENOKEY or Errno.EROFS => Descent.None,
        _ => Descent.All,
    });

    private Errno Move(TreeEntry entry)
    {
        int descriptor = entry.Open();
        Errno error = descriptor < 0 ? (Errno)Marshal.GetLastPInvokeError() : Step(descriptor, entry.Path);
        if (descriptor >= 0)
        {
            Native.Close(descriptor);
        }
        // A plain file that the user has named may be too small to be worth a line.
        bool isNamedFile = entry is { FollowsLink: true, Type: ModeBits.Regular } && descriptor < 0;
        if (error is not (Errno.ENODATA or Errno.ENOTTY) && (!isNamedFile || error == Errno.ENOKEY))
        {
            HasMetEncryption |= descriptor >= 0;
            fail(entry.Path, error);
        }
        return error;
    }

    private Errno Step(int descriptor, string path)
    {
        (ulong next, int attempts, bool hasMoved) = (0, 0, false);
        while (next != ulong.MaxValue)
        {
            RewritePosition position = new(next, 0, 0);
            if (Native.Control(descriptor, RewriteCalls.StepKeys, &position) < 0)
            {
                var error = (Errno)Marshal.GetLastPInvokeError();
                if (error != Errno.EBUSY || ++attempts == MaxAttempts)
                {
                    return error;
                }
                Thread.Sleep(s_pause);
                continue;
            }
            (next, attempts) = (position.Offset, 0);
            hasMoved |= position.Bytes > 0;
            progress(path);
        }
        if (!hasMoved)
        {
            return Errno.Ok;
        }
        Moved++;
        return Native.Sync(descriptor) < 0 ? (Errno)Marshal.GetLastPInvokeError() : Errno.Ok;
    }
}

using System.Diagnostics;
using System.Runtime.InteropServices;
using BfsClient.Commands.Terminal;
using BfsClient.Mount.Fuse;
using BfsClient.Mount.WriteBack;
using BfsDrive.Protocol;

namespace BfsClient.Commands.Rewriting;

/// <summary>Has the mount convert files, one window at a time, and counts the results.</summary>
[SupportedOSPlatform("linux")]
internal sealed unsafe class FileRewriter
{
    /// <summary>How often a window is tried if the file changes, or the chunk cannot be stored.</summary>
    private const int MaxAttempts = 3;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    /// <summary>The sizes of the files so far, holes included.</summary>
    public long CheckedBytes { get; private set; }

    public long RewrittenBytes { get; private set; }

    public long RewrittenFiles { get; private set; }

    /// <summary>A line for each path that was left, with the reason.</summary>
    public List<string> Problems { get; } = [];

    private static Errno LastError => (Errno)Marshal.GetLastPInvokeError();

    /// <summary>Prepares the mount that has this file or directory.</summary>
    /// <returns>How many fragments yield a chunk in its drive's layout.</returns>
    /// <exception cref="CommandException">Nothing there can be rewritten.</exception>
    /// <param name="mayKeepPages">A drive that keeps its data in pages gives 0, and no error.</param>
    public static int Begin(TreeEntry root, bool mayKeepPages = false)
    {
        int descriptor = root.Open();
        if (descriptor < 0)
        {
            throw Stopped(root.Path, LastError);
        }
        int result = Native.Control(descriptor, RewriteCalls.Begin, null);
        Errno error = LastError;
        Native.Close(descriptor);
        if (result < 0)
        {
            return mayKeepPages && error == Errno.EOPNOTSUPP ? 0 : throw Stopped(root.Path, error);
        }
        if (result == 0)
        {
            throw Stopped(root.Path, Errno.ENOTTY);
        }
        return result;
    }

    /// <param name="progress">Is called after each step.</param>
    /// <exception cref="CommandException">No other file could be rewritten either.</exception>
    public void Rewrite(TreeEntry file, Action progress)
    {
        (long checkedBefore, long rewrittenBefore) = (CheckedBytes, RewrittenBytes);
        int descriptor = file.Open();
        Errno error = LastError;
        if (descriptor >= 0)
        {
            error = Convert(descriptor, file.Status.SizeBytes, progress);
            if (RewrittenBytes > rewrittenBefore && Native.Sync(descriptor) < 0 && error == Errno.Ok)
            {
                error = LastError;
            }
            Native.Close(descriptor);
        }
        else if (file.Status.SizeBytes < WriteQueue.MinChunkBytesAt(0))
        {
            // A small file has a chunk only if it was truncated, so this is rarely worth a line.
            error = Errno.Ok;
        }
        CheckedBytes = checkedBefore + file.Status.SizeBytes;
        if (RewrittenBytes > rewrittenBefore)
        {
            RewrittenFiles++;
        }
        if (error is Errno.ENOSPC or Errno.EROFS or Errno.EOPNOTSUPP or Errno.EAGAIN or (Errno)Native.ENOTCONN)
        {
            throw Stopped(file.Path, error);
        }
        NoteFailure(file.Path, error);
    }

    /// <summary>What was removed meanwhile is no failure.</summary>
    public void NoteFailure(string path, Errno error)
    {
        if (error is not (Errno.Ok or Errno.ENOENT or Errno.ESTALE))
        {
            Problems.Add($"{path}: " + error switch
            {
                Errno.EBUSY => "it keeps changing; run this again when it is not being written",
                Errno.EPERM => "only its owner or root may rewrite it, and not while chattr protects it",
                Errno.ENOKEY => "this machine has no key for it (bfs encryption list)",
                _ => Native.ErrorText((int)error),
            });
        }
    }

    private static CommandException Stopped(string path, Errno error) => new(error switch
    {
        Errno.ENOTTY => $"{path} is not on a drive of BFS",
        Errno.EOPNOTSUPP => "this drive keeps new data in pages, and files cannot be rewritten into those. Choose a "
            + "layout first (bfs cluster set data copies), or move a file into pages by copying it (cp "
            + "--reflink=never)",
        Errno.EROFS => $"{path} is in a snapshot, or on a mount that is read-only",
        Errno.ENOSPC => $"{path}: the drive or the replicas' disks are full; make room, and run this again",
        Errno.EAGAIN => $"{path}: the replicas do not store chunks now; see \"bfs status\", and run this again",
        _ => $"{path}: {Native.ErrorText((int)error)}",
    });

    /// <param name="sizeBytes">A file that grows meanwhile is converted only so far.</param>
    private Errno Convert(int descriptor, long sizeBytes, Action progress)
    {
        int attempts = 0;
        for (long offset = 0; offset < sizeBytes;)
        {
            long begun = Stopwatch.GetTimestamp();
            RewritePosition position = new((ulong)offset, 0, 0);
            if (Native.Control(descriptor, RewriteCalls.Step, &position) < 0)
            {
                Errno error = LastError;
                if (error is not (Errno.EBUSY or Errno.EAGAIN) || ++attempts == MaxAttempts)
                {
                    return error;
                }
                Thread.Sleep(s_pause);
                continue;
            }
            long next = (long)Math.Min(position.Offset, (ulong)sizeBytes);
            CheckedBytes += next - offset;
            RewrittenBytes += position.Bytes;
            (offset, attempts) = (next, 0);
            progress();
            if (position.IsBusy != 0)
            {
                // Other programs get at least half of the mount's time.
                Thread.Sleep(Stopwatch.GetElapsedTime(begun));
            }
        }
        return Errno.Ok;
    }
}
